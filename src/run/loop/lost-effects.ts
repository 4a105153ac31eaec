/**
 * Finds the places that held what the done rows of a call have written, and that the next invocation does not have: an
 * open file of the function, or a scratch folder. A log does not count. It also finds other input files in that folder.
 */
import { assignedVariables, type Environment } from '../../base/system/assigned-variables.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';
import type { ScratchRecord } from '../model/scratch.ts';
import { lostScratchFolders } from '../versions/scratch-files.ts';
import { restagedFolders } from '../versions/staged-files.ts';
import type { CallRecord } from './call-store.ts';
import type { NamedFiles } from './named-files.ts';

/** Begins the name of a file or scratch folder that has lost what done rows wrote. */
export const LOST = 'content of ';

export interface LostEffects {
  /** The outputs that have replaced a file with the data of done rows. */
  readonly renamed: readonly string[];
  /** Names these, the outputs that were emptied, and the scratch folders that have lost such data. */
  readonly places: readonly string[];
  /**
   * Names the emptied files that do not count, and the scratch folders that have lost other files, such as a cache, or
   * have other files that the function may not read.
   */
  readonly doubts: readonly string[];
  /** Names the scratch folders that the function names, and that have other input files. */
  readonly restaged: readonly string[];
  /** The scratch folders that still have their files. */
  readonly keptScratch?: ScratchRecord;
}

export function lostEffects(recorded: CallRecord, call: OpenCall, files: NamedFiles): LostEffects {
  const { renamed, emptied } = files.lostOutputs(recorded);
  const { logs, unread } = files.emptiedOthers(recorded);
  const lost = lostScratchFolders(recorded.scratch, environmentOf(call));
  const namesOf = (isData: boolean): string[] =>
    lost.filter((name) => recorded.scratch![name]!.isData === isData).map((name) => `${LOST}$${name}`);
  const outputs = [...renamed.map((path) => `output file (${path})`), ...emptied.map((path) => LOST + path)];
  const restaged = restagedFolders(recorded.scratch, environmentOf(call));
  const named = Object.values(call.normalized?.assigned ?? {});
  const inputsOf = (isNamed: boolean): string[] =>
    assignedVariables(environmentOf(call)).flatMap(([name, folder]) =>
      restaged.includes(name) && named.includes(folder) === isNamed ? `input in $${name}` : [],
    );
  return {
    renamed,
    places: [...outputs, ...namesOf(true)],
    doubts: [...logs.map((path) => LOST + path), ...unread, ...namesOf(false), ...inputsOf(false)],
    restaged: inputsOf(true),
    keptScratch: Object.fromEntries(Object.entries(recorded.scratch ?? {}).filter(([name]) => !lost.includes(name))),
  };
}

/** The node has the environment that the script had at its first call. */
export function environmentOf({ normalized }: OpenCall): Environment {
  return { ...process.env, ...normalized?.assigned };
}

/**
 * Finds the places that held what the done rows of a call have written, and that the next invocation does not have: an
 * output of the function, or a scratch folder. Logs and litter do not count. It also finds other input files in that
 * folder.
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
  /** The outputs that were emptied, and the variables of the scratch folders that have lost such data. */
  readonly emptied: readonly string[];
  /** Names the scratch folders that the function names, and that have other input files. */
  readonly restaged: readonly string[];
  /** The scratch folders that still have their files. */
  readonly keptScratch?: ScratchRecord;
}

export function lostEffects(recorded: CallRecord, call: OpenCall, files: NamedFiles): LostEffects {
  const environment = environmentOf(call);
  const lost = lostScratchFolders(recorded.scratch, environment);
  const withData = lost.filter((name) => recorded.scratch![name]!.isData);
  const restaged = restagedFolders(recorded.scratch, environment);
  const named = Object.values(call.normalized?.assigned ?? {});
  return {
    renamed: files.renamed(recorded, recorded.checkedAt),
    emptied: [...files.emptied(recorded), ...withData.map((name) => `$${name}`)],
    restaged: assignedVariables(environment).flatMap(([name, folder]) =>
      restaged.includes(name) && named.includes(folder) ? `input in $${name}` : [],
    ),
    keptScratch: Object.fromEntries(Object.entries(recorded.scratch ?? {}).filter(([name]) => !lost.includes(name))),
  };
}

/** The node has the environment that the script had at its first call. */
export function environmentOf({ normalized }: OpenCall): Environment {
  return { ...process.env, ...normalized?.assigned };
}

/**
 * What a host runs for a job: an installed job type, or the code that the job brought. The type is known from the order
 * alone, so the host can start while the code is fetched.
 */

import { join } from 'node:path';
import { must } from '../../../base/assert.ts';
import type { TransferObserver } from '../../../protocol/interfaces/env.ts';
import type { Coded, JobCode } from '../../../state/model/job-code.ts';
import { traitsOfName } from '../../../state/model/job-traits.ts';
import type { JobTypeInfo } from '../../../state/model/job-type.ts';
import type { HostModule } from '../protocol/host-module.ts';
import { failedSetUp, type SetUpError } from '../protocol/set-up.ts';
import { relativeTo } from '../protocol/source-lines.ts';
import { sourceDirOf } from '../protocol/unpacked-code.ts';
import type { CodeCache } from './code-cache.ts';
import type { LoadedType, LoadedTypes } from './type-loader.ts';

export interface HostedType extends Pick<LoadedType, 'kind' | 'snapshot' | 'files' | 'imported'> {
  readonly info: Pick<JobTypeInfo, 'name' | 'hash' | 'isBundled' | 'collects'>;
  /** Without a module, the host imports the entry of the sent code. */
  readonly module?: string;
  readonly code?: JobCode;
}

/** Returns undefined if this node lacks the job type. */
export function hostedType(installed: LoadedTypes, { name, code }: Coded): HostedType | undefined {
  if (code === undefined) return installed.get(name);
  if (code.kind === 'files') {
    // Check the type, since a user's replacement for `exec` might not run in the sent folder.
    const type = installed.get(name);
    if (type?.kind === 'program') return { ...type, code };
    return type !== undefined && isBackfill(type) ? { ...type, code } : undefined;
  }
  const { isPipeline, exposure, collects } = code.traits;
  const isProgram = code.kind === 'type' && exposure === 'task';
  const kind = isPipeline ? 'pipeline' : isProgram ? 'program' : 'client';
  return { info: { name, hash: code.version, collects }, kind, code };
}

/**
 * Whether the host keeps the node's CPU priority. A backfill does, since it holds locks that an application waits for.
 * A backfill with sent code is treated like any other job code.
 */
export function keepsPriority(type: HostedType): boolean {
  return isBackfill(type) && type.code === undefined;
}

function isBackfill({ info }: HostedType): boolean {
  return info.isBundled === true && traitsOfName(info.name).isBackfill;
}

export function isSameType(one: HostedType, other: HostedType): boolean {
  if (one.code === undefined || other.code === undefined) return one === other;
  return one.code.version === other.code.version && one.info.name === other.info.name;
}

/** @param observe is called if the type has sent code. The leader repeats a fetch that fails, with another host. */
export function openModule(
  { module, snapshot, files: installed, code }: HostedType,
  cache: CodeCache,
  observe: () => TransferObserver,
): HostModule {
  const lease = code && cache.lease(code);
  if (lease !== undefined) {
    const observer = observe();
    observer.began();
    lease.ready.then(observer.moved, (thrown: SetUpError) =>
      thrown.isLasting ? observer.ended() : observer.failed(thrown.message),
    );
  }
  return {
    withoutFolder: (text) => text,
    whenReady(ready, failed) {
      if (lease === undefined)
        return ready({ module: must(module, 'an installed type has a module'), snapshot, installed });
      lease.ready.then(
        ({ pinned, ...setup }) => {
          this.withoutFolder = relativeTo(sourceDirOf(setup));
          const entry = module ?? join(setup.directory, setup.manifest.entry);
          ready({ module: entry, snapshot, installed, ...pinned, code: setup });
        },
        (thrown) => failed(failedSetUp(thrown)),
      );
    },
    discard: () => lease?.discard(),
    release: () => lease?.release(),
  };
}

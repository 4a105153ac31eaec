/**
 * The part of the program with which the process that describes job types imports one that runs in place
 * (client/code/type-description.ts).
 */
import type { Exports } from '../protocol/job-module.ts';
import type { UnpackedCode } from '../protocol/unpacked-code.ts';
import { InPlaceModule } from './in-place-module.ts';

/** @param directory has the unpacked archive and a watch file @throws what the module throws */
export function importInPlace(directory: string): Promise<Exports> {
  return new InPlaceModule({ directory, openedDir: directory } as UnpackedCode).import();
}

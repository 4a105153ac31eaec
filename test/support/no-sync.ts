/**
 * A local run syncs the file system of its folder, which would write the files of all other tests to the disk. With
 * this environment the sync does nothing. The tests of a loss of power have their own file system, and the real
 * program.
 */
export const NO_SYNC = { _POLARIS_SYNC: 'true' } as const;

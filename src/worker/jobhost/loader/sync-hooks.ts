/**
 * `module.registerHooks`, which runs import hooks in the importing thread, on the versions of Node.js where it works.
 */
import nodeModule from 'node:module';
import { isNodeIn } from '../../../base/system/node-version.ts';

/**
 * Earlier versions have the function too. With it, they can neither require an ES module that has imports, nor run the
 * hooks of `module.register`. tsx uses the same range.
 */
const WORKING_VERSIONS = '^22.22.3 || ^24.11.1 || >=25.1';

type RegisterHooks = (hooks: object) => void;

export const registerHooks: RegisterHooks | null = isNodeIn(WORKING_VERSIONS)
  ? (nodeModule as unknown as { registerHooks: RegisterHooks }).registerHooks
  : null;

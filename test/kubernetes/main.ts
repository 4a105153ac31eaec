/**
 * Plays the scenes of scenes.ts: the Kubernetes sample under the real controllers, with stand-ins for the rest.
 *
 *   npx tsx test/kubernetes/main.ts [--manifest FILE] [--image CHECKOUT] [SCENE…]
 *
 * `--manifest` replaces the sample, and `--image` the present build. It needs root and a build.
 *
 * Each scene has its own namespaces. Their network has only the loopback interface, and the kernel ends all their
 * processes when the scene ends, or when this program is killed.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { installRelease, LAST_RELEASE } from '../proof/release.ts';
import { SCENES } from './scenes.ts';
import type { SceneSetup } from './user.ts';

/** About twice the time of the longest scene. */
const SCENE_MS_MAX = 360_000;
const ISOLATED = ['--pdeathsig', 'KILL', 'unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'];

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    manifest: { type: 'string', default: join(PACKAGE_DIR, 'docs/deployment/kubernetes.yml') },
    image: { type: 'string', default: PACKAGE_DIR },
  },
});
const names = positionals.length > 0 ? positionals : Object.keys(SCENES);
if (!names.every((name) => name in SCENES)) throw new Error(`the scenes are: ${Object.keys(SCENES).join(' ')}`);

const bin =
  process.env['KUBERNETES_BIN'] ??
  execFileSync(join(PACKAGE_DIR, '.ci/install-kubernetes'), { encoding: 'utf8' }).trim();
const release = installRelease(LAST_RELEASE);

for (const scene of names) {
  const beganAt = performance.now();
  const dir = mkdtempSync(join(tmpdir(), `polaris-kubernetes-${scene}-`));
  const setup: SceneSetup = { scene, dir, release, manifest: resolve(flags.manifest), image: resolve(flags.image) };
  const program = [process.execPath, ...process.execArgv, join(import.meta.dirname, 'scene-main.ts')];
  const { status, error } = spawnSync('setpriv', [...ISOLATED, ...program, JSON.stringify(setup)], {
    // The scene sees none of the user's settings of Polaris, Kubernetes or proxies.
    env: { PATH: `${bin}:${process.env['PATH']}`, HOME: dir },
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: SCENE_MS_MAX,
    killSignal: 'SIGKILL',
  });
  const seconds = Math.round((performance.now() - beganAt) / 1_000);
  if (status === 0) {
    rmSync(dir, { recursive: true });
    process.stdout.write(`${scene} passed after ${seconds} s\n`);
  } else {
    process.exitCode = 1;
    process.stdout.write(`${scene} FAILED after ${seconds} s: ${error?.message ?? 'see above'}; logs are in ${dir}\n`);
  }
}

/**
 * What a user does in a scene: deploy a manifest, and type commands with `kubectl` and `polaris`.
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { ClusterDns } from './cluster-dns.ts';
import type { Image } from './image.ts';
import { blockAfter } from './page.ts';
import { SERVICE_URL } from './service-proxy.ts';

export const IMAGE = 'localhost/polaris:tested';
export const RELEASE_IMAGE = 'localhost/polaris:released';
/** The cache of CoreDNS in a cluster made by kubeadm. */
const DNS_TTL_MS = 30_000;

export interface SceneSetup {
  readonly scene: string;
  /** The folder for all files of the scene. */
  readonly dir: string;
  /** The manifest under test. */
  readonly manifest: string;
  /** The built checkout under test. */
  readonly image: string;
  /** The built checkout of the last release. */
  readonly release: string;
}

export class User {
  readonly setup: SceneSetup;
  readonly client = new PolarisClient({ urls: [SERVICE_URL] });
  readonly #env: NodeJS.ProcessEnv;
  readonly #dns: ClusterDns;

  constructor(setup: SceneSetup, image: Image, dns: ClusterDns) {
    this.setup = setup;
    this.#env = { HOME: setup.dir, PATH: image.env['PATH'], POLARIS_URL: SERVICE_URL };
    this.#dns = dns;
  }

  say(text: string): void {
    process.stdout.write(`${performance.now().toFixed().slice(0, -3).padStart(5)} s  ${text}\n`);
  }

  /** Runs the commands in turn, and returns what the last one printed. Throws if one fails. */
  async type(...commands: readonly string[]): Promise<string> {
    let stdout = '';
    for (const command of commands) {
      this.say(`$ ${command}`);
      ({ stdout } = await promisify(execFile)('sh', ['-c', command], { cwd: this.setup.dir, env: this.#env }));
    }
    return stdout;
  }

  /** Writes the user's copy of a manifest, with the name of an image. */
  copyManifest(image = IMAGE, manifest = this.setup.manifest): void {
    const text = readFileSync(manifest, 'utf8').replaceAll(/(?<= image: ).*/g, image);
    writeFileSync(join(this.setup.dir, 'kubernetes.yml'), text);
  }

  /** DNS caches only after the deployment, which would otherwise wait 30 s for names that were missing at its start. */
  async deploy(image?: string, manifest?: string): Promise<void> {
    this.copyManifest(image, manifest);
    await this.type(...blockAfter('Kubernetes'), 'kubectl rollout status deployment/polaris-workers');
    this.#dns.ttlMs = DNS_TTL_MS;
  }
}

// @module-tag process
/**
 * A real Prometheus scrapes a cluster, loads the alert rules of the docs, and answers every query of the dashboard.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { takePorts } from '../../chaos/ports.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { startCluster, voters } from './harness.ts';

const DOCS = resolve(import.meta.dirname, '../../docs/monitoring');

interface Dashboard {
  readonly panels: readonly { readonly title: string; readonly targets: readonly { readonly expr: string }[] }[];
}

test(
  'every query of the dashboard has an answer, and the alert rules are loaded',
  nightly(needs('prometheus')),
  async () => {
    const fixture = await startCluster(voters(1));
    const { cluster, dir } = fixture;
    await fixture.submit({ name: 'exec', start: 0, end: 20, metadata: { command: ['true'] } });
    const [port] = await takePorts(1);
    const config = {
      global: { scrape_interval: '250ms' },
      rule_files: [join(DOCS, 'alerts.yml')],
      scrape_configs: [
        { job_name: 'polaris', static_configs: [{ targets: cluster.ids.map((id) => cluster.address(id)) }] },
      ],
    };
    writeFileSync(join(dir, 'prometheus.yml'), JSON.stringify(config));
    const flags = {
      'config.file': join(dir, 'prometheus.yml'),
      'storage.tsdb.path': join(dir, 'prometheus'),
      'web.listen-address': `127.0.0.1:${port}`,
    };
    const prometheus = spawn(
      'prometheus',
      Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
      { stdio: 'ignore' },
    );
    onTestFinished(async () => {
      const ended = once(prometheus, 'exit');
      prometheus.kill('SIGKILL');
      await ended;
    });
    const ask = async (
      path: string,
    ): Promise<{ readonly data: { readonly result: unknown[]; readonly groups: { readonly rules: unknown[] }[] } }> => {
      const response = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`);
      expect(response.status).toBe(200);
      return response.json() as never;
    };
    await cluster.until('Prometheus', () =>
      ask('status/config').then(
        () => true,
        () => null,
      ),
    );
    const { panels } = JSON.parse(readFileSync(join(DOCS, 'grafana.json'), 'utf8')) as Dashboard;
    expect(panels.length).toBeGreaterThan(10);
    for (const { title, targets } of panels) {
      for (const { expr } of targets) {
        const query = encodeURIComponent(expr.replaceAll('$__rate_interval', '1m'));
        await cluster.until(`an answer for "${title}"`, async () => {
          const { data } = await ask(`query?query=${query}`);
          return data.result.length > 0 ? true : null;
        });
      }
    }
    const rules = (await ask('rules')).data.groups.flatMap((group) => group.rules);
    expect(rules).toHaveLength(readFileSync(join(DOCS, 'alerts.yml'), 'utf8').match(/- alert:/g)?.length ?? 0);
  },
);

/**
 * The service files of libpq: a section `[NAME]` with lines `PARAMETER=VALUE` for each service.
 */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** The file of the user comes before that of the system. @throws Error if neither has the service */
export function readService(name: string, environment: NodeJS.ProcessEnv): ReadonlyMap<string, string> {
  const paths = [
    environment['PGSERVICEFILE'] ?? join(environment['HOME'] ?? homedir(), '.pg_service.conf'),
    join(environment['PGSYSCONFDIR'] ?? '/etc/postgresql-common', 'pg_service.conf'),
  ];
  for (const path of paths.filter((candidate) => existsSync(candidate))) {
    const lines = readFileSync(path, 'utf8')
      .split('\n')
      .map((line) => line.trim());
    const first = lines.indexOf(`[${name}]`) + 1;
    if (first === 0) continue;
    const parameters = new Map<string, string>();
    for (const [at, line] of lines.slice(first).entries()) {
      if (line.startsWith('[')) break;
      if (line === '' || line.startsWith('#')) continue;
      const [, key, value = ''] = /^(\w+)=(.*)$/.exec(line) ?? [];
      if (key === undefined) throw new Error(`line ${first + at + 1} of ${path} is not PARAMETER=VALUE`);
      if (!parameters.has(key)) parameters.set(key, value);
    }
    return parameters;
  }
  throw new Error(`the service ${name} is neither in ${paths.join(' nor in ')} on this worker`);
}

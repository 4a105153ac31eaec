/**
 * polaris job set ID key=value…
 */

import { withoutPasswordFields } from '../../base/secrets.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import { CONTROLS, type Controls } from '../../state/model/job-types.ts';
import { parseAssignments } from '../terminal/assignments.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  outputOption,
  positionalOf,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { renderJson, renderSettings } from '../terminal/render.ts';
import { printWarnings } from '../terminal/warnings.ts';

export const jobSet: CliCommand = {
  command: 'set <id> <change..>',
  describe: 'Change the speed, priority, limits, budget, pauseAfter, tolerate or settable metadata of a job',
  build: (parser) =>
    parser
      .positional('id', JOB_ID)
      .positional('change', { type: 'string', array: true, describe: 'key=value', demandOption: true })
      .options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) })
      .example('$0 job set 3f parallel=4 pointsPerSecond=100', 'limit the load on an external service')
      .example('$0 job set 3f pointsPerSecond=null tolerate=5%', 'no rate limit, and accept 5% failed points')
      .example('$0 job set 3f budget=tokens:80e6 pauseAfter=10%', 'raise its budget, and pause after a tenth')
      .example('$0 job set 3f batchRows=500 lagMax=null', 'change a field of the metadata, and remove another'),
  async run(io, args) {
    const words = args['change'];
    const changes = parseAssignments(Array.isArray(words) ? words.map(String) : [], 'change');
    const client = await clientOf(io, args);
    const isControl = ([name]: readonly [string, unknown]): boolean => CONTROLS.some((control) => control === name);
    const controls: Partial<Controls> = Object.fromEntries(Object.entries(changes).filter(isControl));
    const fields = Object.entries(changes).filter((change) => !isControl(change));
    const metadata = Object.fromEntries(fields);
    // The server checks names and values.
    const job = await client.set(positionalOf(args, 'id'), controls, ...(fields.length === 0 ? [] : [metadata]));
    printWarnings(io, job);
    const shown = Object.entries(withoutPasswordFields(metadata)).map(
      ([name, value]) => ` ${name}=${JSON.stringify(value)}`,
    );
    const line = `${job.id} ${renderSettings(job.controls)}${shown.join('')}\n`;
    io.stdout.write(wantsJson(args) ? renderJson(job) : line);
    return 0;
  },
};

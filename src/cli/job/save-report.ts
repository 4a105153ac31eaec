/**
 * Reads all that the web page shows of a job, and writes it with the page into one file.
 */
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { unless } from '../../base/failures/expected-errors.ts';
import { builtPath } from '../../base/system/package.ts';
import { withoutPasswordFields } from '../../base/text/passwords.ts';
import { MAP_ITEMS_MAX } from '../../protocol/api/job-map.ts';
import type { FailuresJson, JobJson } from '../../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import { firstRows, type Row, type Rows } from '../../web/data/first-rows.ts';
import { REPORT_ELEMENT, type Report } from '../../web/data/report.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { writeOutput } from '../terminal/table-output.ts';

/** Buckets of the map: the pixels of a wide screen. */
const BUCKETS = 1_200;
/** Result rows in a report: as many as the page shows for a running job. */
const RESULT_ROWS = 100;
/** Maximum output lines in a report: a few hundred kilobytes. */
const OUTPUT_LINES = 5_000;

export async function saveReport(io: CliIo, client: CliClient, id: string, file: string): Promise<void> {
  const job = await client.show(id);
  // Mask passwords whatever the user's role, since a report is passed on.
  const answers = withoutPasswordFields(await answersFor(client, job));
  const report = { savedAt: new Date(io.now()).toISOString(), job: job.id, answers };
  const page = Buffer.from(reportPage(report));
  await writeOutput(io, file, [page]);
}

/** Returns the API responses, keyed by the paths that the page requests. */
async function answersFor(client: CliClient, job: JobJson): Promise<Report['answers']> {
  const path = `v1/jobs/${job.id}`;
  const [map, proof, failures, info, result, output] = await Promise.all([
    job.start === job.end ? null : client.map(job.id, { buckets: BUCKETS }),
    client.verify(job.id),
    failuresOf(client, job),
    client.results.info(job.id),
    resultOf(client, job.id).catch(unless('NO_RESULT')),
    outputOf(client, job),
  ]);
  return {
    [path]: job,
    ...(job.partitions !== undefined && { [`${path}/partitions`]: { partitions: await client.partitions(job.id) } }),
    [`${path}/map`]: map,
    [`${path}/verify`]: proof,
    [`${path}/failures`]: failures,
    [`${path}/result/info`]: info,
    [`${path}/result`]: result,
    [`${path}/logs`]: output,
  };
}

/** Returns as many failures of a paused job or a dry run as the page shows. For other jobs, the map has them. */
async function failuresOf(client: CliClient, { id, state, options }: JobJson): Promise<FailuresJson | null> {
  if (state !== 'paused' && !options.dryRun) return null;
  const { failed, retrying = [] } = await client.failures(id, { count: MAP_ITEMS_MAX });
  return { failed: failed.slice(0, MAP_ITEMS_MAX), uncertain: [], retrying: retrying.slice(0, MAP_ITEMS_MAX) };
}

/** What failed attempts printed, or a dry run. */
async function outputOf(client: CliClient, { id, options }: JobJson): Promise<Rows> {
  const rows: Row[] = [];
  for await (const line of client.logs(id, { failed: !options.dryRun, tail: OUTPUT_LINES })) rows.push({ ...line });
  return { columns: [], rows, hasMore: false };
}

async function resultOf(client: CliClient, id: string): Promise<Rows> {
  const { body } = await client.results.get(id, { accept: MEDIA_TYPES.jsonl, partial: true });
  return firstRows(body, RESULT_ROWS);
}

/** Returns the web page with the report inside, as one file that opens without a network. */
function reportPage(report: Report): string {
  const script = readFileSync(builtPath('web/page.js'), 'utf8');
  const styles = readFileSync(builtPath('web/page.css'), 'utf8');
  // Inside an element, `</script` would end it. No code has it outside of a string or a comment.
  const code = script.replaceAll('</script', '<\\/script');
  const data = JSON.stringify(report).replaceAll('<', '\\u003c');
  const policy = `default-src 'none'; script-src '${hashOf(code)}'; style-src '${hashOf(styles)}'`;
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Job ${report.job} · Polaris</title>
<style>${styles}</style>
</head>
<body>
<div id="page"></div>
<script type="application/json" id="${REPORT_ELEMENT}">${data}</script>
<script type="module">${code}</script>
</body>
</html>
`;
}

function hashOf(text: string): string {
  return `sha256-${hash('sha256', text, 'base64')}`;
}

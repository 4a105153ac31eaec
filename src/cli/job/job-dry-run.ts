/**
 * polaris job submit NAME … --dry-run: prints what the job would do. Nothing but its lines goes to stdout.
 */
import { outputText, printable } from '../../protocol/api/output-lines.ts';
import type { Submission } from '../../run/model/submission.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { waitForJob } from '../terminal/job-exit.ts';
import { printWarnings, reportingCode } from '../terminal/warnings.ts';

const SILENT = { show: () => {}, end: () => {} };

/** Returns the exit code. */
export async function dryRun(
  io: CliIo,
  client: CliClient,
  request: Submission,
  timeoutMs: number | null,
): Promise<number> {
  const submitted = await client.submit(
    { ...request, options: { ...request.options, dryRun: true } },
    reportingCode(io, request.code),
  );
  printWarnings(io, submitted);
  const { id } = submitted;
  const { exit, job } = await waitForJob(io, client, id, { timeoutMs, view: SILENT });
  if (job === null) return exit;
  // The last lines may still be on their way to the disk of their node.
  for await (const line of client.logs(id, { follow: true })) {
    if (line.stream === 'notice') io.stderr.write(`${outputText(line)}\n`);
    else io.stdout.write(`${printable(line.text)}\n`);
  }
  if (request.points !== undefined) io.stderr.write('Only the first points of the list are shown.\n');
  return exit;
}

/**
 * The output of `polaris chaos` for people: the progress of each run, and the table that a terminal gets at the end.
 */
import type { CampaignOptions } from '../../chaos/campaign.ts';
import { counted, footer, withShare } from '../../chaos/report.ts';
import type { ChaosReport, Row } from '../../chaos/row.ts';
import { CLEAR_LINE } from './terminal/escape-codes.ts';
import { type Column, renderWithin } from './terminal/fitted-table.ts';
import { COLUMNS_DEFAULT, type Output } from './terminal/io.ts';

/** A log cannot be redrawn, so it gets one line for each tenth of a job. */
const LOG_STEPS = 10;

interface ProgressView extends Pick<CampaignOptions, 'onStart' | 'onProgress' | 'onRow'> {
  /** Erases the progress line of a terminal. */
  end(): void;
}

export function progressView(stderr: Output): ProgressView {
  let run = '';
  let loggedStep = -1;
  let isDrawn = false;
  const show = (status: string): void => {
    const line = `${run}: ${status}`;
    if (stderr.isTTY !== true) {
      stderr.write(`${line}\n`);
      return;
    }
    // A line that wraps could not be erased.
    stderr.write(CLEAR_LINE + line.slice(0, (stderr.columns || COLUMNS_DEFAULT) - 1));
    isDrawn = true;
  };
  const end = (): void => {
    if (isDrawn) stderr.write(CLEAR_LINE);
    isDrawn = false;
  };
  return {
    onStart(index, count) {
      run = `Run ${index + 1} of ${count}`;
      loggedStep = -1;
      show('starting the cluster');
    },
    onProgress({ done, total, kills }) {
      const step = Math.floor((LOG_STEPS * done) / total);
      if (stderr.isTTY !== true && step <= loggedStep) return;
      loggedStep = step;
      show(`${counted(done)} of ${counted(total)} points, ${kills} ${kills === 1 ? 'crash' : 'crashes'}`);
    },
    onRow(row, keptIn) {
      end();
      const what = [row.mode, row.delivery, row.sink, ...row.nemeses].join(' ');
      const counts = `${row.strikes} strikes, ${row.kills} kills, ${row.missing} missing, ${row.duplicates} duplicates, ${row.seconds} s`;
      stderr.write(`${row.length} points, ${what}: ${counts}\n`);
      if (keptIn !== null) stderr.write(`  logs and data are in ${keptIn}\n`);
    },
    end,
  };
}

/** A setting has a column only if it tells the runs apart. */
function setting(title: string, cell: (row: Row) => string): Column<Row> {
  return { title, cell, isNeeded: (row, _, [first = row]) => cell(row) !== cell(first) };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'JOB LENGTH', cell: (row) => counted(row.length) },
  { title: 'CRASHES', cell: (row) => counted(row.kills) },
  { title: 'ALL FAULTS', cell: (row) => counted(row.strikes), isNeeded: (row) => row.nemeses.length > 0 },
  { title: 'DUPLICATES', cell: (row) => withShare(row.duplicates, row.length) },
  { title: 'MISSING', cell: (row) => counted(row.missing) },
  { title: 'UNCERTAIN', cell: (row) => counted(row.uncertain), isNeeded: (row) => row.uncertain > 0 },
  {
    title: 'GUARANTEES',
    cell: (row) => (row.broken.length === 0 ? 'kept' : 'BROKEN'),
    isNeeded: (row) => row.broken.length > 0,
  },
  setting('MODE', (row) => row.mode),
  setting('DELIVERY', (row) => row.delivery),
  setting('SINK', (row) => row.sink),
  setting('NEMESES', (row) => row.nemeses.join(',') || '-'),
];

export function alignedTable(report: ChaosReport): string {
  if (report.rows.length === 0) return footer(report);
  return `\n${renderWithin(Infinity, COLUMNS, report.rows)}${footer(report)}`;
}

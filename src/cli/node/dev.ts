/**
 * polaris dev: a complete cluster on this machine, with one process per node as in production.
 *
 * Invariants: no child outlives this command, unless the command is killed · children are ended by their pid · a retained
 * data directory gets the same ports again, since members are known by their addresses.
 */
import type { CliCommand } from '../terminal/command.ts';

const NODES_DEFAULT = 3;

export const dev: CliCommand = {
  command: 'dev',
  describe: 'Run a cluster on this machine until Ctrl-C',
  build: (parser) =>
    parser
      .options({
        nodes: {
          type: 'string',
          requiresArg: true,
          describe: 'Number of nodes, all voters',
          defaultDescription: String(NODES_DEFAULT),
        },
        'data-dir': {
          type: 'string',
          requiresArg: true,
          describe: 'Directory that retains the data; temporary by default',
        },
        jobs: {
          type: 'string',
          requiresArg: true,
          describe: 'Directory of your own job types; the nodes restart when a file in it changes',
        },
        slots: {
          type: 'string',
          requiresArg: true,
          describe: 'Slots of each node',
          defaultDescription: 'CPU cores / nodes',
        },
        'allowed-hosts': {
          type: 'string',
          requiresArg: true,
          describe: 'Host names to accept from a reverse proxy',
        },
        'log-level': {
          type: 'string',
          requiresArg: true,
          describe: 'Log level of the nodes',
          defaultDescription: 'warn',
        },
      })
      .example('$0 dev', 'prints the address of each node once the cluster has a leader')
      .epilogue('The first Ctrl-C drains the nodes, the second ends them at once.'),
  run: async (io, args) => (await import('./run-dev.ts')).runDev(io, args, NODES_DEFAULT),
};

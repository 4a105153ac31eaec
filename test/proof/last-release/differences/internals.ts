/** The tests that use internals of the release. */
import type { Group } from '../difference.ts';

export const INTERNALS: readonly Group[] = [
  {
    internals: 'They use private modules of the Python package.',
    tests: {
      'test/client/map.test.ts': [
        'in Python, a call finds its job by the present code, and lifts no pause of an operator',
      ],
      'test/client/python/pytest/test_indirect_reads.py': [
        'test_checksums_cover_the_configuration_of_an_object_but_no_cache_or_counter',
      ],
      'test/client/python/pytest/test_resumable_mentions.py': [
        'test_a_limit_of_the_search_is_named_once_unless_it_hides_only_numbers',
      ],
      'test/client/rerun/python-planner.test.ts': [
        'the Python planner decides each case as the table says',
        'both planners agree on the cases with any other flags',
      ],
    },
  },
  {
    internals: 'They read the log or the backup of a new cluster with the decoders of the release.',
    tests: {
      'test/cluster/backup-kinds.test.ts': ['a default backup has each kind of data that an unfinished job needs'],
      'test/cluster/large-checkpoint.test.ts': [
        'a checkpoint and an output of more than 10 MiB use at most 256 bytes of the log each',
      ],
    },
  },
  {
    internals: 'It needs a build of the release before, and gets the release itself.',
    tests: {
      'test/differential/projects/projects.test.ts': ['release 0.6.0 has another order of modules, and other names'],
    },
  },
  {
    internals: "It calls the release's own parser, which needs a build of the release.",
    tests: {
      'test/cli/run/parallel.test.ts': ['a run that passed {point} in env on as text is continued that way'],
    },
  },
  {
    internals: 'It mocks `fs` in its own process, and here the command runs in another one.',
    tests: {
      'test/run/unusual-files.test.ts': ['a function imports the packages of its worker on a disk without links'],
    },
  },
];

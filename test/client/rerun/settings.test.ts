/** The settings that a continued job takes. */

import { expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import type { JobJson } from '../../../src/protocol/api/jobs.ts';
import { applySettings } from '../../../src/rerun/settings.ts';
import { fillOptions } from '../../../src/state/model/options.ts';

const JOB = { id: 'a', options: fillOptions({}) } as JobJson;

test.each(['BAD_OPTION', 'WRONG_STATE', 'FORBIDDEN'] as const)(
  'a setting that is refused with %s is reported, and the others change',
  async (code) => {
    const accepted: object[] = [];
    const set = async (_: string, options: object): Promise<void> => {
      if ('commitEvery' in options) throw new PolarisError(code);
      accepted.push(options);
    };
    const kept = await applySettings({ set }, JOB, { commitEvery: 1, memoryMb: 64, maxAttempts: 3 });
    expect([kept, accepted]).toEqual([{ commitEvery: 100 }, [{ memoryMb: 64 }]]);
  },
);

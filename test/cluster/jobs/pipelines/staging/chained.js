/**
 * Four stages that record each execution. Each point blocks once, before or after the work of one stage, until its
 * worker is killed.
 */
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { pipeline } from 'polarisd';

function stage(number) {
  return async (batch, { task }) => {
    await trap(task, number, 'before');
    appendFileSync(task.metadata.file, `${task.start} ${number} ${task.worker}\n`);
    await trap(task, number, 'after');
    return batch;
  };
}

/** Point 2 s blocks before the work of stage s, and point 2 s + 1 after it. */
async function trap({ start, metadata }, number, when) {
  if (start !== 2 * number + (when === 'before' ? 0 : 1)) return;
  const sprung = `${metadata.trap}-${start}`;
  if (existsSync(sprung)) return;
  writeFileSync(sprung, '');
  await new Promise((resolve) => setTimeout(resolve, 2 ** 31 - 1));
}

/** @param {string} name */
export const chained = (name) =>
  [0, 1, 2, 3].reduce((chain, number) => chain.stage(`stage ${number}`, stage(number)), pipeline(name));

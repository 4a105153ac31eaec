/** A slow end of a job with a program per range, whose tasks cannot be split. */
import { sleepOf, slowTail } from '../slow-tail.ts';

const SCRIPT = `point=$1; while [ $point -lt $2 ]; do ${sleepOf('$point')}; point=$((point + 1)); done`;

export const benchmark = slowTail('range', { command: ['sh', '-c', SCRIPT, 'sh', '{start}', '{end}'] }, 2);

/** A slow end of a job with a program per row, whose tasks can give up the rows that they have not begun. */
import { sleepOf, slowTail } from '../slow-tail.ts';

export const benchmark = slowTail('row', { perPoint: true, command: ['sh', '-c', sleepOf('{point}')] }, 1.05);

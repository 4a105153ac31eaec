import { valuesBesideJoblib } from '../real-data.ts';

export const benchmark = valuesBesideJoblib('resumable', 'large');

import { valuesBesideJoblib } from '../real-data.ts';

export const benchmark = valuesBesideJoblib('map', 'large');

/**
 * The public exports of `polarisd/testing`: job types without a cluster.
 */

export { checkDelivery, type DeliveryOptions, type DeliveryReport } from './check-delivery.ts';
export { type JobTypeExports, type JobTypeRun, runJobType } from './run-job-type.ts';
export type { Row, TestedJob } from './tested-job.ts';

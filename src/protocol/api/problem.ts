/**
 * JSON of errors: application/problem+json (RFC 9457).
 */
import type { ErrorCode } from '../../base/errors.ts';

export interface Problem {
  /** URI that identifies the kind of error. */
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly code: ErrorCode;
  /** What is wrong with this request. */
  readonly detail: string;
  /** Whether the same request may succeed later, or on another node. */
  readonly retryable: boolean;
}

/**
 * What a client announces about an upload, and how a node tells it of the progress.
 */
import { MIB } from '../../base/units.ts';

/** With this option in its Connection header, a request gets responses `102 Processing`. */
export const PROGRESS_OPTION = 'polaris-progress';

/**
 * The headers that ask for progress responses. nginx can be configured to pass on `Connection`, but it always drops
 * `TE`, so a node that finds only the option `te` knows that a proxy is in between.
 */
export const PROGRESS_HEADERS = { connection: `keep-alive, te, ${PROGRESS_OPTION}`, te: 'trailers' };

/** This header of a response `102 Processing` has the number of rows that the node has read. */
export const READ_ROWS_HEADER = 'polaris-rows';

/** The expected size of a body without Content-Length, such as a file that may still change. It is only a hint. */
export const BODY_BYTES_HEADER = 'polaris-body-bytes';

/**
 * With this header a client offers to send its body again. The node then keeps no copy of CSV, and refuses it with
 * SEND_AGAIN_DETAIL if a later row changes the type of a column.
 */
export const REPEATABLE_HEADER = 'polaris-repeatable';
export const SEND_AGAIN_DETAIL = `A later row changes the type of a column; send the table again without ${REPEATABLE_HEADER}.`;

/** 8 MiB/s: the slowest rate at which a node may copy the data to others before it responds. */
export const COPY_BYTES_PER_MS = (8 * MIB) / 1_000;

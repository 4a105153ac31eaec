/**
 * How a node tells the client of an upload that it makes progress.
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

/** 8 MiB/s: the slowest rate at which a node may copy the data to others before it responds. */
export const COPY_BYTES_PER_MS = (8 * MIB) / 1_000;

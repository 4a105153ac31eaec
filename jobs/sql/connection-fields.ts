/**
 * The fields of the metadata that say how to connect. Every node loads this file, so it imports nothing.
 */

export interface ConnectionMetadata {
  /** `postgres://USER@HOST:PORT/DATABASE` or `mysql://…`. Metadata is public: the password belongs into PGPASSFILE on the workers. */
  readonly url: string;
}

export const URL_SCHEMA = { type: 'string', pattern: '^(postgres(ql)?|mysql|mariadb)://' };

export const CONNECTION_FIELDS = { url: URL_SCHEMA };

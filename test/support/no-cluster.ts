/**
 * In a folder with runs, a command without `--url` also asks the default address, where the user or another test may
 * have a cluster. With this environment it asks a port where nothing listens. A test that gives a command its own `env`
 * adds it.
 */
export const NO_CLUSTER = { _POLARIS_PROBED_URL: 'http://127.0.0.1:9' } as const;

/**
 * The places of a secret in the URL of a hook beside its path and query, for the check of a submit and for the request.
 */

/** A secret whose value is a URL. Group: its name. Only the leader appends to it: the path and query for Prometheus. */
export const SECRET_URL = /^\{secret\.([^{}]+)\}/;

/** `https://user:{secret.NAME}@`. Groups: scheme, user, name. */
export const SECRET_PASSWORD = /^(https?:\/\/)([^/\\?#@:{}]*):\{secret\.([^{}]+)\}@/;

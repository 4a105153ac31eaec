/**
 * Passwords in texts that people read: connection strings in job metadata reach errors, logs and tables.
 */

/** `postgres://user:PASSWORD@host`, where both may have an `@`. Every match begins at `://`, so a long text is read once. */
const IN_URL = /(:\/\/[^\s:/@]*(?:@[^\s:/?@",]*)?):[^\s/@]+@(?:[^\s/?@",]*@){0,8}/g;
/** A parameter of a URL, which ends only at the next one. */
const IN_QUERY = /([?&](?:ssl)?password=)[^\s&"\\]+/gi;
/**
 * `password=…` and `"password":"…"`, as in connection strings and in JSON, whose quotes are escaped inside of another text. The
 * length is bounded, because V8 keeps a stack for a repeated group.
 */
const NAMED =
  /\b((?:ssl|pg)?password|passwd|(?:mysql_)?pwd|secret)(\\*["']?\s*[=:]\s*\\*["']?)(?:\\\\|\\?[^\s"'&;,\\]){1,256}/gi;

export function withoutPasswords(text: string): string {
  return text.replace(IN_URL, '$1:***@').replace(IN_QUERY, '$1***').replace(NAMED, '$1$2***');
}

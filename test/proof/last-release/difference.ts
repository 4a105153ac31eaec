/**
 * The form of the lists in differences/.
 */
export interface Difference {
  /** The path of the test file in the release. */
  readonly file: string;
  /** The titles of the suites and of the test, joined by spaces. In Python, the test's name with its parameters. */
  readonly test: string;
}

/** Nothing else excuses a failure. */
type Reason =
  /** A break: the bold words of its entry in CHANGELOG.md, or their beginning. */
  | { readonly changelog: string }
  /** The wrong result or needless refusal that was corrected. */
  | { readonly corrected: string }
  /** The change of a message, or an addition to an output. */
  | { readonly wording: string }
  /** The internals that the tests use. */
  | { readonly internals: string };

/** The tests that differ for one reason, by file. */
export type Group = Reason & { readonly tests: Readonly<Record<string, readonly string[]>> };

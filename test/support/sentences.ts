/** Sentences of made-up words, of which few are frequent and most are rare, as in a language. */

/** The word of a number: all first letters are about equally frequent. */
export function wordOf(number: number): string {
  let word = '';
  for (let rest = number + 26 ** 2; rest > 0; rest = Math.floor(rest / 26))
    word += String.fromCharCode(97 + (rest % 26));
  return word;
}

/** Always the same ones. The frequency of the nth word is about 1/n. */
export function sentences(count: number, words: number, vocabulary: number): string[] {
  const goldenRatio = (Math.sqrt(5) - 1) / 2;
  const wordAt = (at: number): string => wordOf(Math.floor(vocabulary ** ((at * goldenRatio) % 1)));
  return Array.from({ length: count }, (_, line) =>
    Array.from({ length: words }, (_, at) => wordAt(line * words + at)).join(' '),
  );
}

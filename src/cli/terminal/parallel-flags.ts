/**
 * Advice for a refused command line that has flags of GNU parallel, or flags of `polaris run` behind `job submit`.
 */

/** A row has the spellings of a flag, and what to do instead. A flag that Polaris has too is matched with its value. */
const OF_PARALLEL: readonly (readonly [flags: RegExp, advice: string])[] = [
  [/^(-k|--keep-?order|--group)$/, 'leave it out; the output is always in the order of the input'],
  [/^(--jobs(?=[= ][-+]?\d+%?( |$))|-P|--max-procs)/, 'write -j N'],
  [/^-j(?= ?(0|[-+]\d+|\d+%)( |$))/, 'write a number such as -j $(nproc); the default is one program per core'],
  [/^(--bar|--eta|--progress)$/, 'leave it out; stderr always shows the progress'],
  [/^--(joblog|jl)$/, 'each run keeps a record: polaris job failures ID, polaris job logs ID'],
  [/^--(resume|resume-failed|retry-failed)$/, 'repeat the same command, which runs what is left or has failed'],
  [/^--retries$/, 'write --option maxAttempts=N'],
  [/^--halt(-on-error)?$/, 'write --option tolerate=N to pause after more than N failures'],
  [
    /^--timeout(?=[= ][\d.]+%?( |$))/,
    'write --option taskTimeoutMs=10000 to limit each program; --timeout 10m limits the whole job',
  ],
  [/^--delay$/, 'write --rate 2/s'],
  [/^(-a|--arg-file)$/, 'write --input FILE, or :::: FILE behind the program'],
  [/^(-C|--col-?sep|--csv)$/, 'write --type csv, and {row.COLUMN} for a column; add --no-header if there is none'],
  [/^--header(?= :)|^--skip-first-line$/, 'write --type csv, and {row.COLUMN} for a column'],
  [/^(-d|--delimiter)$/, "write -0 for NUL; split at other characters first, as with tr , '\\n'"],
  [/^--(link|xapply)$/, 'write :::+ before each list that goes with the one before it'],
  [/^--(tag-?string|ctag)$/, "write --tag, or a field such as tag='{/}'"],
  [
    /^(-[nNLlXm]|--max-(args|lines|replace-args)|--xargs)$/,
    "write stdin=text --option taskSize=N -- xargs -d '\\n' PROGRAM, for N rows per program",
  ],
  [
    /^--(pipe|pipe-?part|spreadstdin|block(-size)?)$/,
    'write stdin=text --option taskSize=N; each program then reads N lines',
  ],
  [/^(-[Ii]|--replace|--rpl|--plus)$/, 'the placeholders are {}, {.}, {/}, {/.}, {//}, {#} and {row.COLUMN}'],
  [/^(-u|--ungroup|--line-?buffer(ed)?|--lb)$/, 'write stdout=log, which shows lines on stderr as they come'],
  [/^--(results|res)$|^--files(?= --| ?$)/, "write --with-input -o jsonl, or a script such as 'PROGRAM {} > {/}.out'"],
  [/^(-S|--ssh-?login(file)?|--slf)$/, "write polaris run --on 'ssh HOST', once for each machine"],
  [/^--(transfer(-?file)?|tf|trc|return|base-?file|bf|cleanup)$/, '--code DIR sends a folder, and stdout comes back'],
  [/^--(work-?dir|wd)$/, 'write cwd=DIR'],
  [/^--env$/, 'write env.NAME=VALUE; a local run passes on all variables'],
  [/^(-q|--quote)$/, 'leave it out; several words are never read by a shell'],
  [/^(-[vt]|--verbose|--dryrun)$/, 'write --dry-run to see the commands, or --tag to see the row of each line'],
  [/^--shuf$/, 'pipe the list through shuf'],
  [/^--nice$/, 'write nice before the program'],
  [/^--(load|memfree|noswap)$/, 'limit the work with -j N or --rate'],
  [/^(-r|--no-run-if-empty)$/, 'leave it out; empty lines are skipped'],
  [/^--(will-cite|citation|no-notice|gnu)$/, 'leave it out'],
];

const OF_RUN = /^(--(again|amend|reuse|files|with-input)$|(-o|--output)(?=[= ](?!json( |$)|table)))/;

/** @param words the options and operands behind the name of the command */
export function flagAdvice(words: readonly string[], isRun: boolean): readonly string[] {
  // Without `--`, the flags may be those of the program.
  if (!words.includes('--') && words.some((word) => /^::::?$/.test(word)))
    return ['Put -- before the program, as in polaris run -j 4 -- gzip {} ::: a b'];
  const options = words.slice(0, words.includes('--') ? words.indexOf('--') + 1 : undefined);
  const advice = options.flatMap((word, at) => {
    // A value may be joined to its flag, as in `-n1` and `--halt=now`.
    const [flag] = /^--[\w-]+|^-[a-zA-Z]/.exec(word) ?? [];
    if (flag === undefined) return [];
    const isMeant = (flags: RegExp): boolean =>
      flags.test(`${word} ${options[at + 1] ?? ''}`) || (flag !== '--files' && flags.test(flag));
    if (!isRun && (isMeant(OF_RUN) || flag === '--files'))
      return [`${flag} is for polaris run, which takes --url too; polaris job result ID prints the result of a submit`];
    const [, text] = OF_PARALLEL.find(([flags]) => isMeant(flags)) ?? [];
    return text === undefined ? [] : [`For ${flag} of GNU parallel: ${text}`];
  });
  return [...new Set(advice)];
}

/** What both languages must make of a text. */
const SECRET = 'a1'.repeat(12);
const MASK = '<credential>';

export const ENVIRONMENT = {
  CRM_TOKEN: 'z9'.repeat(12),
  SLURM_JOB_ID: '700',
  SLURM_ARRAY_TASK_ID: '42',
  PBS_JOBID: '5150[3].server',
  SLURM_TMPDIR: '/local/700/',
  SLURM_ARRAY_JOB_ID: '698',
  TMPDIR: '/var/pbs.5150[3].server',
};

/** Without a third item, the text stays as it is. */
export const MASKED_TEXTS: readonly (readonly [name: string, text: string, masked?: string])[] = [
  ['X-Api-Key', SECRET, MASK],
  ['password', 'hunter22', MASK],
  ['', `Bearer ${SECRET}`, `Bearer ${MASK}`],
  ['OPENAI_KEY', `sk-${SECRET}`, MASK],
  ['', 'postgres://ada:hunter22@db/shop', `postgres://ada:${MASK}@db/shop`],
  ['', `https://crm/?token=${SECRET}&lang=de`, `https://crm/?token=${MASK}&lang=de`],
  ['', `/bot${ENVIRONMENT.CRM_TOKEN}/send`, `/bot${MASK}/send`],
  ['Cookie', `user=1000123; xs=${SECRET}`, `user=1000123; xs=${MASK}`],
  ['Cookie', `user=ada;xs=${SECRET}`, `user=ada;xs=${MASK}`],
  ['pad_token', '<pad1>'],
  ['page_token', SECRET],
  ['sheet_key', SECRET],
  ['token', `0x${SECRET}`],
  ['secret', '/etc/accounts/number1'],
  ['', 'Basic characterizations'],
  ['', 'job-700', 'job-<id>'],
  ['', '/local/700/in', '<scratch>/in'],
  ['', '5150[3].server', '<id>[3].server'],
  ['', 'array-698', 'array-<id>'],
  ['', '/var/pbs.5150[3].server/in', '<scratch>/in'],
  ['eos_token', '<|reserved_special_token_0|>'],
  ['', '17001'],
  ['', '42'],
];

export const VARIABLES: readonly (readonly [name: string, value: string, isCredential: boolean])[] = [
  ['DB_PASSWORD', 'x', true],
  ['OPENAI_API_KEY', 'none', true],
  ['CRM_TOKEN', SECRET, true],
  ['CRM_TOKEN', `Bearer ${SECRET}`, true],
  ['CRM_TOKEN', 'ab12cd34', true],
  ['HF_TOKEN', 'hf_aBcDeFgHiJkLmNoPqRsT', true],
  ['EOS_TOKEN', '</s>', false],
  ['EOS_TOKEN', '<|reserved_special_token_0|>', false],
  ['MAX_TOKEN', '4096', false],
  ['PAGE_TOKEN', SECRET, false],
  ['MODEL', SECRET, false],
];

export const KEY_MODES: readonly (readonly [text: string, mode: string])[] = [
  [`Bearer sk_test_${SECRET}`, 'test'],
  [`live_${SECRET}`, 'live'],
  [`rk_test_${SECRET} rk_live_${SECRET}`, 'live test'],
  [`PAYSECK_TEST-${SECRET}`, 'TEST'],
  [`Test_${SECRET}`, 'TEST'],
  [`contest_${SECRET}`, ''],
  ['test_rows.csv', ''],
];

/** An earlier release has recorded no mode for `TEST`. */
export const MODE_CHANGES: readonly (readonly [former: string, present: string, isOther: boolean])[] = [
  ['test', 'live', true],
  ['live', 'test', true],
  ['live', 'TEST', true],
  ['test', 'none', true],
  ['TEST', 'none', true],
  ['live test', 'live', true],
  ['TEST', 'TEST', false],
  ['test', 'TEST', false],
  ['', 'TEST', false],
  ['live', 'TEST live', false],
  ['live', 'none', false],
  ['none', 'live', false],
];

export const LOGS: readonly (readonly [path: string, variable: string, isLog: boolean])[] = [
  ['/app/run-7.log.1', 'out', true],
  ['/app/logs/7.txt', 'out', true],
  ['/app/7.txt', 'errorLog', true],
  ['/app/7.txt', 'log_file', true],
  ['/app/catalog.csv', 'logins', false],
  ['/logs/app/results.out', 'out', false],
];

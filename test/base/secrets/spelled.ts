/** Secrets in spellings that both nodes and Python runners hide. */
import { inspect } from 'node:util';

export const FOREIGN = "Zq7pä'ß&Xw91";
export const FOREIGN_SPELLINGS: readonly string[] = [
  FOREIGN,
  'Zq7p%E4%27%DF%26Xw91',
  Buffer.from(FOREIGN).toString('latin1'),
  Buffer.from(FOREIGN, 'latin1').toString(),
  Buffer.from(FOREIGN, 'latin1').toString('base64'),
  String.raw`Zq7p\303\244\'\303\237&Xw91`,
  String.raw`Zq7p\\xe4\\\'\\xdf&Xw91`,
  `Zq7pä'"'"'ß&Xw91`,
  "Zq7pä''ß&amp;Xw91",
];

export const TOKEN = 'Zq7canaryAb3dE6gH9jK2mN5pQ8sT1vW4yZ7bC0eF3hJ6kL9nP2rS5uV8xY1aD4g';
/** Each has 7 or more bytes of the token. */
export const WRAPPED_LINES: readonly string[] = [
  inspect(Buffer.from(TOKEN)),
  ...['deploy:', 'deploy1:', 'deploy12:'].flatMap((user) => {
    const bytes = Buffer.from(user + TOKEN);
    const lines = (text: string, width: number) => text.match(new RegExp(`.{1,${width}}`, 'g')) ?? [];
    return [
      ...[40, 64, 76].flatMap((width) => lines(bytes.toString('base64'), width)),
      ...lines(bytes.toString('hex').toUpperCase(), 60),
      ...lines(bytes.toString('hex').replace(/../g, ' $&'), 48),
    ];
  }),
];

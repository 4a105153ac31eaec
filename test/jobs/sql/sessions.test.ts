// @module-tag process
/**
 * Sessions on real servers with awkward defaults: TLS, settings, limits, and what errors mean.
 */

import { chmodSync, chownSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { takePorts } from '../../../chaos/ports.ts';
import { type Primary, runSql } from '../../../chaos/replicas.ts';
import { runsAsRoot, userNamed } from '../../../chaos/server-process.ts';
import { type PostgresServer, startPgbouncer } from '../../../chaos/servers.ts';
import { Certificates } from '../../base/tls/certificates.ts';
import { type SERVERS, SERVERS_OF_TIER, startServer } from '../../support/databases.ts';
import { describeEach, needs } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { attempt, firstValue, open, outcomeOf, startRelay } from './connections.ts';
import { planLease, runLease } from './leases.ts';

const LIMITS = { lockMs: 60_000, statementMs: 60_000 };
const MYSQL_DEFAULTS = [
  ...['--autocommit=0', '--completion-type=CHAIN', '--sql-mode=NO_ENGINE_SUBSTITUTION', '--max-join-size=1000000'],
  ...['--innodb-flush-log-at-trx-commit=0'],
  '--log-bin',
];
const POSTGRES_DEFAULTS = [
  'synchronous_commit=off',
  'default_transaction_isolation=serializable',
  'timezone=Asia/Tokyo',
];
const RULES = `local all secret scram-sha-256
hostssl all holder all cert
hostssl all secure all trust
host all secure all reject
hostssl all plain all reject
host all secret all scram-sha-256
`;

let certificates: Certificates;
beforeAll(() => {
  certificates = new Certificates();
  certificates.make('server', 'serverAuth', 'IP:127.0.0.1');
  certificates.make('holder', 'clientAuth');
});
afterAll(() => certificates.remove());

async function start(entry: (typeof SERVERS)[number], dir: string): Promise<Primary> {
  const files = ['server.crt', 'server.key', 'ca.crt'].map((file) => {
    copyFileSync(certificates.path(file), join(dir, file));
    chmodSync(join(dir, file), 0o600);
    return join(dir, file);
  });
  const [cert, key, ca] = files;
  if (entry.kind !== 'postgres') {
    const options = [...MYSQL_DEFAULTS, `--ssl-cert=${cert}`, `--ssl-key=${key}`, `--ssl-ca=${ca}`];
    const server = await startServer(entry, dir, options);
    await runSql(server, 'SET GLOBAL sql_safe_updates = 1, GLOBAL sql_select_limit = 1');
    return server;
  }
  const [rules, sockets] = [join(dir, 'rules'), join(dir, 'sockets')];
  writeFileSync(rules, `${RULES}host all all all trust\nlocal all all trust\n`);
  mkdirSync(sockets);
  const owner = runsAsRoot() ? userNamed('postgres') : null;
  if (owner !== null) for (const path of [...files, sockets]) chownSync(path, owner.uid, owner.gid);
  const tls = ['ssl=on', `ssl_cert_file=${cert}`, `ssl_key_file=${key}`, `ssl_ca_file=${ca}`];
  const server = await startServer(entry, dir, [
    ...POSTGRES_DEFAULTS,
    ...tls,
    `hba_file=${rules}`,
    `unix_socket_directories=${sockets}`,
  ]);
  await runSql(server, "CREATE USER holder; CREATE USER secure; CREATE USER plain; CREATE USER secret PASSWORD 'a@b'");
  return server;
}

describeEach(SERVERS_OF_TIER, (entry) => {
  const isPostgres = entry.kind === 'postgres';
  const onPostgres = isPostgres ? test : () => {};
  const onMysql = isPostgres ? () => {} : test;
  const sleep = isPostgres ? 'pg_sleep(60) IS NULL' : 'sleep(60) = 1';
  let dir = '';
  let server: Primary;

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'polaris-sessions-'));
    server = await start(entry, dir);
    return async () => {
      await server.stop();
      rmSync(dir, { recursive: true, force: true });
    };
  });

  const as = (user: string): string => server.url.replace('polaris@', `${user}@`);
  const run = async (...statements: readonly string[]): Promise<void> => {
    const session = await open(server.url);
    for (const text of statements) await session.query(text);
  };
  const create = (table: string) =>
    run(`CREATE TABLE ${table} (id int PRIMARY KEY, n int)`, `INSERT INTO ${table} VALUES (1, 0), (2, 0), (3, 0)`);
  /** Resolves with the process that runs a statement on the table. */
  const running = async (table: string): Promise<string> => {
    const session = await open(server.url);
    const text = isPostgres
      ? `SELECT pid FROM pg_stat_activity WHERE query LIKE 'UPDATE ${table} %' AND wait_event = 'PgSleep'`
      : `SELECT id FROM information_schema.processlist WHERE info LIKE 'UPDATE ${table} %' AND state = 'User sleep'`;
    await expect.poll(() => firstValue(session, text)).toBeDefined();
    return String(await firstValue(session, text));
  };
  const isEncrypted = async (url: string): Promise<boolean> => {
    const session = await open(url);
    if (isPostgres)
      return (await firstValue(session, 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()')) === 't';
    return (await session.query("SHOW STATUS LIKE 'Ssl_cipher'")).rows[0]?.['Value'] !== '';
  };

  test('a backfill changes each row once, whatever the defaults of the server are', async () => {
    await create('awkward');
    const statement = 'UPDATE awkward SET n = n + 1 WHERE id >= :start AND id < :end';
    const metadata = { url: server.url, table: 'awkward', statement };
    expect(await runLease({ job: 'awkward', ...(await planLease(metadata)) })).toMatchObject({ error: null });
    expect((await (await open(server.url)).query('SELECT n FROM awkward')).rows).toEqual(Array(3).fill({ n: '1' }));
  });

  test('TLS is the default, and the modes that verify check authority and name', async () => {
    const root = `sslrootcert=${certificates.path('ca.crt')}`;
    const misnamed = isPostgres ? `${server.url}?host=other&hostaddr=127.0.0.1` : `${server.url}?host=localhost`;
    expect(await isEncrypted(server.url)).toBe(true);
    expect(await isEncrypted(`${server.url}?sslmode=disable`)).toBe(false);
    expect(await isEncrypted(`${server.url}?sslmode=verify-full&${root}`)).toBe(true);
    expect(await isEncrypted(`${misnamed}&sslmode=verify-ca&${root}`)).toBe(true);
    expect(await attempt(`${misnamed}&sslmode=verify-full&${root}`)).toMatch(/^error: .*does not match/);
    expect(await attempt(`${server.url}?sslrootcert=system`)).toMatch(/^error: .*certificate/);
    expect(await attempt(`${server.url}?sslmode=require&sslrootcert=${dir}/none`)).toMatch(/^error: .*ENOENT/);
  });

  test('a client certificate logs in', async () => {
    if (!isPostgres) await run('CREATE USER holder REQUIRE X509', 'GRANT SELECT ON test.* TO holder');
    const url = `${as('holder')}?sslmode=require&sslcert=${certificates.path('holder.crt')}&sslkey=`;
    expect(await attempt(url + certificates.path('holder.key'))).toBe('connected');
    expect(await attempt(url + certificates.path('server.key'))).toMatch(/^error: .*cannot be used/);
    expect(await attempt(`${as('holder')}?sslmode=require`)).toMatch(/^error: /);
  });

  test('a socket works with its line in the password file, and a wrong password is an error', async () => {
    for (const user of isPostgres ? [] : ['secret', 'secret@localhost']) {
      await run(`CREATE USER ${user} IDENTIFIED BY 'a@b'`, `GRANT SELECT ON test.* TO ${user}`);
    }
    const sockets = join(dir, 'sockets');
    writeFileSync(join(dir, 'pgpass'), `${sockets}:${server.port}:*:secret:a@b\n`, { mode: 0o600 });
    const url = isPostgres
      ? `postgres://secret@${encodeURIComponent(sockets)}:${server.port}/postgres?sslmode=require&passfile=${dir}/pgpass`
      : `mysql://secret:a@b@(${server.data}/socket)/test`;
    expect(await attempt(url)).toBe('connected');
    expect(await attempt(as('secret:a%40b'))).toBe('connected');
    expect(await attempt(as('secret:wrong'))).toMatch(/^error: .*refuses secret/);
    expect(await attempt(`${server.url}?dbname=none`)).toMatch(/^error: .*none/);
  });

  test('a server that is down or silent is passed over, and without another it is an outage', async () => {
    const [down] = await takePorts(1);
    expect(await attempt(server.url.replace('@', `@127.0.0.1:${down},`))).toBe('connected');
    expect(await attempt(server.url.replace(`${server.port}`, `${down}`))).toMatch(/^outage: .*ECONNREFUSED/);
    const { url } = await startRelay(server, { isSilent: true });
    expect(await attempt(`${url}?connect_timeout=1`)).toMatch(/^outage: .*no answer within 1 s/);
  });

  test('a statement that takes too long is slow, and one that an operator cancels is an outage', async () => {
    await create('late');
    const session = await open(server.url);
    const text = `UPDATE late SET n = 1 WHERE id = 1 AND NOT (${sleep})`;
    await session.begin({ ...LIMITS, statementMs: 100 });
    expect(await outcomeOf(session, session.change(text))).toMatch(/^slow/);
    await session.rollback();
    await session.begin(LIMITS);
    const cancelled = outcomeOf(session, session.change(text));
    const id = await running('late');
    await run(isPostgres ? `SELECT pg_cancel_backend(${id})` : `KILL QUERY ${id}`);
    expect(await cancelled).toMatch(/^away/);
    await session.rollback();
    expect(await firstValue(session, 'SELECT sum(n) FROM late')).toBe('0');
  });

  test('the server frees the rows of a worker that falls silent, and of one that closes its session', async () => {
    await create('lost');
    const relay = await startRelay(server);
    const [silent, closing] = [await open(relay.url), await open(server.url)];
    const before = relay.sent();
    await silent.begin({ ...LIMITS, idleMs: LONGER_THAN_STALL_MS });
    expect(relay.sent() - before).toBe(1);
    await silent.change('UPDATE lost SET n = 7 WHERE id = 1');
    relay.cut();
    await closing.begin({ ...LIMITS, statementMs: 600_000 });
    const closed = outcomeOf(closing, closing.change(`UPDATE lost SET n = 7 WHERE id = 2 AND NOT (${sleep})`));
    await running('lost');
    closing.close();
    expect(await closed).toMatch(/^away/);
    const application = await open(server.url);
    await application.begin({ lockMs: 30_000, statementMs: 30_000 });
    await application.change('UPDATE lost SET n = n + 1');
    await application.commit();
    expect(await firstValue(application, 'SELECT sum(n) FROM lost')).toBe('3');
  });

  test('a connection that is lost without notice is given up, and a long statement is not', async () => {
    const relay = await startRelay(server);
    const [lost, working] = [await open(relay.url), await open(server.url)];
    await lost.begin({ ...LIMITS, statementMs: 600_000 });
    relay.cut();
    // As long as two probes take.
    const long = working.query(isPostgres ? 'SELECT pg_sleep(6.5)' : 'SELECT sleep(6.5)');
    expect(await outcomeOf(lost, lost.query('SELECT 1'))).toMatch(/^away: the server has not answered/);
    expect(await outcomeOf(working, long)).toBe('done');
  });

  test('the wait for a locked table is bounded, and a read-only transaction cannot write', async () => {
    await create('altered');
    const [holder, session] = [await open(server.url), await open(server.url)];
    await session.begin({ ...LIMITS, readOnly: true });
    expect(await outcomeOf(session, session.change('UPDATE altered SET n = 1'))).toMatch(/^wrong/);
    await session.rollback();
    await holder.begin(LIMITS);
    await holder.query(isPostgres ? 'LOCK altered' : 'FLUSH TABLES altered WITH READ LOCK');
    await session.begin({ ...LIMITS, lockMs: 10 });
    expect(await outcomeOf(session, session.change('UPDATE altered SET n = 1'))).toMatch(/^locked/);
  });

  test('a durable commit outlives a crash of a server with lazy commits', async () => {
    await create('durable');
    // MySQL lets it wait for the log, but not flush it.
    if (!isPostgres) await run('CREATE USER writer', 'GRANT ALL ON test.* TO writer');
    const session = await open(isPostgres ? server.url : as('writer'));
    for (const synced of ['later', undefined] as const) {
      await session.begin(LIMITS);
      await session.change('UPDATE durable SET n = n + 1');
      await session.commit(synced);
    }
    expect(await session.flush()).toBe(null);
    await server.crash();
    expect(await outcomeOf(session, session.query('SELECT 1'))).toMatch(/^away/);
    await server.restart();
    expect(await firstValue(await open(server.url), 'SELECT sum(n) FROM durable')).toBe('6');
  });

  onPostgres('prefer and allow take what the rules of the server accept', async () => {
    expect(await isEncrypted(as('plain'))).toBe(false);
    expect(await isEncrypted(`${server.url}?sslmode=allow`)).toBe(false);
    expect(await isEncrypted(`${as('secure')}?sslmode=allow`)).toBe(true);
    const outdated = `${server.url}?ssl_min_protocol_version=TLSv1&ssl_max_protocol_version=TLSv1.1`;
    expect(await isEncrypted(outdated)).toBe(false);
    expect(await attempt(`${outdated}&sslmode=require`)).toMatch(/^error: /);
    expect(await attempt(`${as('plain')}?sslmode=require`)).toMatch(/^error: /);
  });

  onPostgres('require_auth and channel_binding are enforced', async () => {
    const url = as('secret:a%40b');
    expect(await attempt(`${url}?channel_binding=require&require_auth=scram-sha-256`)).toBe('connected');
    expect(await attempt(`${url}?channel_binding=require&sslmode=disable`)).toMatch(
      /^error: .*without channel binding/,
    );
    expect(await attempt(`${server.url}?channel_binding=require`)).toMatch(/^error: .*without channel binding/);
    expect(await attempt(`${url}?require_auth=md5`)).toMatch(/^error: .*"scram-sha-256", against require_auth/);
    expect(await attempt(`${server.url}?require_auth=!none`)).toMatch(/^error: .*"none", against require_auth/);
  });

  onPostgres('a session has the settings of the server, the URL and the metadata', async () => {
    const url = `${server.url}?options=-c%20work_mem%3D7MB&application_name=mine`;
    const session = await open(url, { session: { role: 'plain', search_path: "a'b, public", enable_seqscan: false } });
    const names = ['timezone', 'work_mem', 'application_name', 'role', 'search_path', 'enable_seqscan'];
    const text = `SELECT concat_ws(' | ', ${names.map((name) => `current_setting('${name}')`).join(', ')})`;
    expect(await firstValue(session, text)).toBe("Asia/Tokyo | 7MB | mine | plain | a'b, public | off");
    expect(await attempt(server.url, { session: { role: 'none such' } })).toMatch(/^error: .*"session".*none such/);
  });

  onPostgres('rows that a policy hides are an error, unless that is allowed', async () => {
    await create('hidden');
    await run('GRANT ALL ON hidden TO plain', 'ALTER TABLE hidden ENABLE ROW LEVEL SECURITY');
    await run('CREATE POLICY own ON hidden USING (id = 1) WITH CHECK (n < 5)');
    const [strict, lax] = [await open(as('plain')), await open(as('plain'), { allow: ['row-security'] })];
    expect(await outcomeOf(strict, strict.change('UPDATE hidden SET n = 1'))).toMatch(/^wrong: .*row-level security/);
    expect((await lax.change('UPDATE hidden SET n = 1')).count).toBe(1);
    expect(await outcomeOf(lax, lax.change('UPDATE hidden SET n = 5'))).toMatch(/^rows/);
  });

  onPostgres('a read-only default is an outage that names its override', async () => {
    await create('frozen');
    const url = `${server.url}?options=-cdefault_transaction_read_only%3Don`;
    const [stopped, writing] = [
      await open(url),
      await open(url, { session: { default_transaction_read_only: 'off' } }),
    ];
    for (const session of [stopped, writing]) await session.begin(LIMITS);
    expect(await outcomeOf(stopped, stopped.change('UPDATE frozen SET n = 1'))).toMatch(/^away: .*add "session"/);
    expect(await outcomeOf(writing, writing.change('UPDATE frozen SET n = 1'))).toBe('done');
  });

  onPostgres(
    'behind PgBouncer the settings apply to each query and stay in no process, and refusals are errors',
    needs('pgbouncer'),
    async () => {
      await create('pooled');
      await run(
        'CREATE SCHEMA own AUTHORIZATION plain',
        'ALTER TABLE pooled SET SCHEMA own',
        'ALTER TABLE own.pooled OWNER TO plain',
      );
      const pooler = await startPgbouncer(dir, server as PostgresServer, { polaris: 'right' }, ['default_pool_size=1']);
      onTestFinished(() => pooler.stop());
      const url = `postgres://polaris:right@127.0.0.1:${pooler.port}/postgres`;
      const session = { role: 'plain', search_path: 'own' };
      const statement = "UPDATE pooled SET n = n + 1 WHERE id >= :start AND id < :end AND current_user = 'plain'";
      const metadata = { url, session, table: 'pooled', statement };
      expect(await runLease({ job: 'pooled', ...(await planLease(metadata)) })).toMatchObject({
        error: null,
      });
      const own = await open(url, { session });
      expect(await outcomeOf(own, own.query('SELECT 1 / 0'))).toMatch(/^rows/);
      expect(await firstValue(own, 'SELECT sum(n) FROM pooled')).toBe('3');
      const changed =
        "SELECT current_user AS name, count(*) AS settings FROM pg_settings WHERE source = 'session' AND name <> 'application_name'";
      expect(await runSql({ kind: 'postgres', url }, changed)).toEqual([{ name: 'polaris', settings: '0' }]);
      expect(await attempt(url.replace('right', 'wrong'))).toMatch(/^error: .*authentication failed/);
      expect(await attempt(url.replace('polaris', 'unknown'))).toMatch(/^error: /);
      expect(await attempt(`${url}?dbname=none`)).toMatch(/^error: .*no such database/);
    },
  );

  onMysql('a session has the settings of the database and the metadata, and none of the driver', async () => {
    for (const text of ['CREATE ROLE reader', 'GRANT reader TO polaris', 'ALTER DATABASE test COLLATE utf8mb4_bin'])
      await runSql(server, text);
    const session = await open(server.url, {
      session: { role: 'reader', time_zone: '+09:00', div_precision_increment: 2 },
    });
    const text = "SELECT concat_ws(' | ', @@sql_mode, @@collation_connection, @@time_zone, 1 / 3, current_role())";
    expect(await firstValue(session, text)).toMatch(
      /^STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION \| utf8mb4_bin \| \+09:00 \| 0.33 \| `?reader/,
    );
    expect(await attempt(server.url, { session: { time_zone: "x'; --" } })).toMatch(/^error: .*"session".*x'; --/);
    expect(await outcomeOf(session, session.change('SELECT 1; SELECT 2'))).toMatch(/^wrong/);
  });

  onMysql('a value that would be changed fails its row, unless warnings are allowed', async () => {
    await run(
      'CREATE TABLE cut (id int PRIMARY KEY, word varchar(3), price decimal(3, 1))',
      "INSERT INTO cut VALUES (1, 'a', 0)",
    );
    const [strict, lax] = [await open(server.url), await open(server.url, { allow: ['warnings'] })];
    const outcome = (text: string) => outcomeOf(strict, strict.change(text));
    await strict.begin(LIMITS);
    expect(await outcome("UPDATE cut SET word = 'long'")).toMatch(/^rows: Data too long/);
    expect(await outcome("UPDATE IGNORE cut SET word = 'long'")).toMatch(/^rows: warning 1265.*"allow"/);
    expect(await outcome('SELECT word + 1 FROM cut')).toMatch(/^rows: warning 1292/);
    expect(await outcome('SELECT word FROM cut')).toBe('done');
    expect(await outcome('UPDATE cut SET price = 1.25')).toBe('done');
    expect(await outcome("INSERT INTO cut VALUES (1, 'b', 0) ON DUPLICATE KEY UPDATE word = VALUES(word)")).toBe(
      'done',
    );
    const duplicates = Array(2_000).fill("(1, 'a', 0)").join(', ');
    expect(await outcome(`INSERT IGNORE INTO cut VALUES ${duplicates}`)).toBe('done');
    expect(await outcome(`INSERT IGNORE INTO cut VALUES ${duplicates}, (2, 'long', 0)`)).toMatch(/^rows: warning 1265/);
    await strict.rollback();
    await strict.query('SELECT word + 1 FROM cut');
    await strict.begin(LIMITS);
    expect(await outcome('SELECT 1')).toBe('done');
    await strict.rollback();
    await lax.change("UPDATE cut SET word = 'long'");
    expect(await firstValue(strict, 'SELECT word FROM cut')).toBe('lon');
  });

  onMysql('a handshake of TLS that fails is an error, unless TLS is only preferred', async () => {
    const url = `${server.url}?sslrootcert=${certificates.path('holder.crt')}`;
    expect(await attempt(url)).toMatch(/^error: .*certificate/);
    expect(await isEncrypted(`${url}&ssl-mode=PREFERRED`)).toBe(false);
  });

  onMysql('a binary log of statements is an error that names the fix', async () => {
    await create('logged');
    const session = await open(server.url, { session: { binlog_format: 'STATEMENT' } });
    expect(await outcomeOf(session, session.change('UPDATE logged SET n = 1'))).toMatch(/^wrong: .*MIXED or ROW/);
  });
});

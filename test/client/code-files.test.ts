/** Which files of a folder are sent. */
import { chmodSync, linkSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { renderCodeReport } from '../../src/cli/terminal/render.ts';
import { archiveCode } from '../../src/client/code/archive-code.ts';
import type { ArchiveOptions } from '../../src/client/code/code-source.ts';
import { CREDENTIAL_STORES } from '../../src/client/code/send-rules.ts';
import { CODE_FILES_MAX, writeArchive } from '../../src/jobtype/code/archive.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { hasOtherCode } from '../../src/rerun/previous-job.ts';
import { needs } from '../support/needs.ts';
import { named, pathsOf, project, type Tree } from './code-project.ts';

async function sent(tree: Tree, folder = '.', options: ArchiveOptions = {}): Promise<string[]> {
  const paths = pathsOf(await archiveCode({ folder }, { cwd: project(tree), ...options }));
  return paths.filter((path) => !path.endsWith('.gitignore'));
}

describe('a folder', () => {
  test('is sent without secrets, repositories, caches and virtual environments, whatever .gitignore says', async () => {
    const never = ['.env', 'a/.env.local', '.ENV', '.git/config', 'a/.git', '.polaris/x', 'a/__pycache__/x.pyc'];
    const environments = ['tools/pyvenv.cfg', 'tools/lib/x.py', 'conda/conda-meta/x', 'conda/bin/python'];
    const tree = { ...named(...never, ...environments, '.envrc', 'a/env.py'), '.gitignore': '!.env\n!.git' };
    expect(await sent(tree)).toEqual(['.envrc', 'a/env.py']);
    await expect(sent(tree, '.git')).rejects.toThrow('.git is never sent');
  });

  test('is sent without stores of credentials, and the report names those that .gitignore does not', async () => {
    const stores = ['.aws/credentials', '.docker/config.json', '.netrc', 'a/.NPMRC', 'a/.ssh/key', 'id_rsa'];
    const others = ['.docker/Dockerfile', 'aws/credentials', 'config.json', 'id_rsa.pub', 'my.npmrc'];
    const cwd = project({ ...named(...stores, ...others, 'node_modules/p/.npmrc'), '.gitignore': '.netrc' });
    const archive = await archiveCode({ folder: '.' }, { cwd });
    expect(pathsOf(archive).toSorted()).toEqual(['.gitignore', ...others].sort());
    const { manifest, version, leftOut = [] } = archive;
    expect(renderCodeReport(manifest, { version, files: 6, bytes: 6, sent: true, leftOut })).toMatch(
      /sent\. Left out as credentials: \.aws, \.docker\/config\.json, a\/\.NPMRC, a\/\.ssh, id_rsa$/,
    );
  });

  test('is refused if the command or the code needs a file with credentials', { tags: 'process' }, async () => {
    const tree = {
      ...named('.netrc', '.ssh/key', 'key', '.aws/a.js'),
      'f.js': "export { default } from './.aws/a.js'",
    };
    for (const command of ['curl --netrc-file=.netrc', 'ssh -i ./.ssh/key host']) {
      await expect(sent(tree, '.', { command })).rejects.toThrow(
        /is needed and cannot be sent, .* may hold credentials/,
      );
    }
    await expect(archiveCode('f.js', { cwd: project(tree) })).rejects.toThrow('.aws may hold credentials');
    await expect(sent(tree, '.ssh')).rejects.toThrow('.ssh may hold credentials');
    expect(await sent(tree, '.', { command: 'ssh -i key -i ~/.ssh/key -F /etc/.netrc host' })).toEqual(['f.js', 'key']);
  });

  test('has the same stores of credentials in Python', () => {
    const source = readFileSync(join(import.meta.dirname, '../../src/client/python/polarisd/code/files.py'), 'utf8');
    const [, list = ''] = /^_CREDENTIAL_STORES = \((.*?)\)/ms.exec(source) ?? [];
    expect(list.match(/[^\s",]+/g)).toEqual(CREDENTIAL_STORES);
  });

  test('has one version with and without .DS_Store, and the job of an earlier release has not changed', async () => {
    const cwd = project({ a: '1', 'sub/b': '' });
    for (const folder of ['empty', 'shown']) mkdirSync(join(cwd, folder));
    const plain = await archiveCode({ folder: '.' }, { cwd });
    const ofFinder = ['.DS_Store', 'shown/.DS_Store', 'sub/.DS_Store'];
    for (const path of ofFinder) writeFileSync(join(cwd, path), 'x');
    const shown = await archiveCode({ folder: '.' }, { cwd });
    expect(shown.version).toBe(plain.version);
    const files = [...plain.files, ...ofFinder.map((path) => ({ path, content: Buffer.from('x'), executable: false }))];
    const { version } = writeArchive({ manifest: { ...plain.manifest, emptyFolders: ['empty'] }, files });
    const job = { code: { version }, labels: {} } as JobJson;
    expect([hasOtherCode(job, shown), hasOtherCode(job, plain)]).toEqual([false, true]);
  });

  test('follows the .gitignore of its parents, its own and nested ones, with negations', async () => {
    const files = named(
      ...['a.log', 'keep.log', 'A.LOG', 'top', 'private', 'build/x', 'sub/top', 'sub/build/x', 'sub/build/y.log'],
      ...['sub/deep/here', 'sub/here', 'out/in/x', '[id]/x.tmp', '[id]/y', 'i/x.tmp', '...'],
    );
    const tree = {
      ...Object.fromEntries(Object.keys(files).map((path) => [`app/${path}`, ''])),
      '.git/info/exclude': 'private',
      '.gitignore': '\ufeff*.log\r\nbuild/\r\n/app/top\r\n',
      'app/.gitignore': Buffer.from('\ufeff!keep.log\nout\n!out/in/x', 'utf16le'),
      'app/sub/.gitignore': '# here\n!build/\n/here',
      'app/[id]/.gitignore': '*.tmp',
    };
    expect(await sent(tree, 'app')).toEqual([
      '...',
      'A.LOG',
      '[id]/y',
      'i/x.tmp',
      'keep.log',
      'sub/build/x',
      'sub/deep/here',
      'sub/top',
    ]);
  });

  test('without a repository has the rules from the working directory down', async () => {
    const cwd = project({ '.gitignore': '*.pem', ...named('app/key.pem', 'app/x') });
    expect(pathsOf(await archiveCode({ folder: 'app' }, { cwd }))).toEqual(['x']);
    expect(pathsOf(await archiveCode({ folder: '.' }, { cwd: join(cwd, 'app') }))).toEqual(['key.pem', 'x']);
  });

  test.each(['dist/', '/out', '*', 'out/**', 'dis*'])('that %s ignores keeps the other rules', async (rule) => {
    const tree = {
      '.gitignore': `*.pem\n${rule}\nsub/`,
      ...named('.git/HEAD', 'out/dist/key.pem', 'out/dist/sub/y', 'out/dist/x'),
    };
    expect(await sent(tree, 'out/dist')).toEqual(['x']);
  });

  test('lists its empty folders, and refuses a name that is not UTF-8 unless it is ignored', async () => {
    const folder = project(named('a'));
    mkdirSync(join(folder, 'tmp/in'), { recursive: true });
    expect((await archiveCode({ folder })).manifest.emptyFolders).toEqual(['tmp/in']);
    if (process.platform !== 'linux') return;
    writeFileSync(Buffer.from(`${folder}/\xff.txt`, 'latin1'), '');
    await expect(archiveCode({ folder })).rejects.toThrow(/BAD_CODE: the name of .\.txt is not UTF-8/);
    writeFileSync(join(folder, '.gitignore'), '*.txt');
    expect(pathsOf(await archiveCode({ folder }))).toEqual(['.gitignore', 'a']);
  });

  test('is not subject to rules above its repository, or to those that ignore the folder itself', async () => {
    expect(await sent({ '.gitignore': 'x', ...named('app/x', 'app/.git/HEAD') }, 'app')).toEqual(['x']);
    const tree = { '.gitignore': 'tmp/', 'tmp/try/.gitignore': 'y', ...named('.git/HEAD', 'tmp/try/x', 'tmp/try/y') };
    expect(await sent(tree, 'tmp/try')).toEqual(['x']);
  });

  test('keeps links to sent files, drops those to others, and refuses one that leads out', async () => {
    const links = {
      file: 'lib/x',
      folder: 'lib',
      secret: '.env',
      git: '.git',
      ignored: 'key',
      gone: 'none',
      loop: 'loop',
    };
    const tree = {
      ...named('lib/x', '.env', '.git/config', 'key'),
      ...Object.fromEntries(Object.entries(links).map(([name, link]) => [name, { link }])),
      'lib/up': { link: '../folder/x' },
      '.gitignore': 'key',
    };
    expect(await sent(tree)).toEqual(['file -> lib/x', 'folder -> lib', 'lib/up -> x', 'lib/x']);
    await expect(sent({ ...named('outer'), 'app/l': { link: '../outer' } }, 'app')).rejects.toThrow(
      /BAD_CODE: the link l leads out of the folder/,
    );
  });

  test('has the same version under any name, and another one when a file becomes executable', async () => {
    const [one, other] = [project(named('tag.sh'), 'one'), project(named('tag.sh'), 'deep/other')];
    const { version } = await archiveCode({ folder: one });
    expect((await archiveCode({ folder: other })).version).toBe(version);
    chmodSync(join(other, 'tag.sh'), 0o755);
    expect((await archiveCode({ folder: other })).version).not.toBe(version);
  });

  test('is refused if a script of the command is left out, but not for an output', async () => {
    const tree = { ...named('tag.sh', 'run.py', 'out.txt'), '.gitignore': 'run.py\nout.txt' };
    await expect(sent(tree, '.', { command: ['python3', 'run.py'] })).rejects.toThrow(
      'run.py is needed and cannot be sent, since .gitignore leaves it out',
    );
    expect(await sent(tree, '.', { command: ['./tag.sh', 'out.txt'] })).toEqual(['tag.sh']);
  });

  test('is sent without what the caller leaves out', async () => {
    expect(await sent(named('a', 'in.csv'), '.', { leavesOut: (path) => path.endsWith('/in.csv') })).toEqual(['a']);
  });

  test('with too many bytes is refused with its largest files, which are not read', async () => {
    const folder = project(named('small', 'data/huge.bin', 'large.bin'));
    truncateSync(join(folder, 'data/huge.bin'), 8 * 2 ** 30);
    truncateSync(join(folder, 'large.bin'), 2 ** 20);
    await expect(archiveCode({ folder })).rejects.toThrow(
      /CODE_TOO_LARGE: .*the largest files are data\/huge.bin \(8192 MiB\), large.bin \(1 MiB\)/,
    );
  });

  test('with too many files is refused with the folder that has most', async () => {
    const folder = project(named('a', 'photos/0'));
    for (let at = 1; at < CODE_FILES_MAX; at++) linkSync(join(folder, 'a'), join(folder, `photos/${at}`));
    await expect(archiveCode({ folder })).rejects.toThrow(/CODE_TOO_LARGE: .*10000 files, most of them in photos\//);
  });
});

describe('a Python function', needs('python3'), () => {
  const SCORE = 'def score(row):\n    return 1\n';

  test('is sent with the Python files, project and locks of the folder above its packages', async () => {
    const wanted = [
      'README.md',
      'pkg/__init__.py',
      'pkg/sub/__init__.py',
      'pyproject.toml',
      'requirements-dev.txt',
      'uv.lock',
    ];
    const others = ['data.csv', 'pkg/README.md', 'node_modules/x.py', '.venv/pyvenv.cfg', '.venv/x.py'];
    const cwd = project({ ...named(...wanted, ...others), 'pkg/sub/mod.py': SCORE });
    const code = await archiveCode('pkg/sub/mod.py:score', { cwd });
    expect(code.manifest).toEqual({ kind: 'python', entry: 'pkg/sub/mod.py:score', label: 'mod.py:score' });
    expect(pathsOf(code)).toEqual([...wanted, 'pkg/sub/mod.py'].sort());
    expect(pathsOf(await archiveCode({ entry: 'pkg/sub/mod.py:score', folder: '.' }, { cwd }))).toContain('data.csv');
  });

  test('gets the modules that links lead to, and no secret under the name of one', async () => {
    const links = { 'app/lib': { link: '../shared' }, 'app/keys.py': { link: '.env' }, 'app/up': { link: '..' } };
    const cwd = project({ ...named('shared/util.py', 'app/.env'), ...links, 'app/score.py': SCORE });
    expect(pathsOf(await archiveCode('app/score.py:score', { cwd }))).toEqual(['lib/util.py', 'score.py']);
  });

  test('gets a folder through each link to it, and ends at a cycle', async () => {
    const links = { 'app/a': { link: '../shared' }, 'app/b': { link: '../shared' }, 'shared/self': { link: '.' } };
    const cwd = project({ ...named('shared/util.py'), ...links, 'app/score.py': SCORE });
    expect(pathsOf(await archiveCode('app/score.py:score', { cwd }))).toEqual(['a/util.py', 'b/util.py', 'score.py']);
  });

  test.each([
    ['score.py', { 'score.py': SCORE }, 'name the function in score.py'],
    ['score.py:score', { 'score.py': `import util\n${SCORE}`, 'util.py': '\ndef (' }, 'BAD_CODE: util.py:2: '],
    [
      'score.py:score',
      { 'score.py': `import keys\n${SCORE}`, 'keys.py': '', '.gitignore': 'keys.py' },
      'score.py:1: keys.py is needed and cannot be sent',
    ],
    ['none.py:score', { 'score.py': SCORE }, 'there is no file or folder none.py'],
    ['score.py:score', { 'score.py': SCORE, '.gitignore': 'score.py' }, 'score.py is needed and cannot be sent'],
  ])('%s is refused with the cause', async (entry, tree, message) => {
    await expect(archiveCode(entry, { cwd: project(tree) })).rejects.toThrow(message);
  });
});

/**
 * Finds the default imports whose keys a source lists, once it is compiled to CommonJS. One value cannot have both the
 * keys of all exports and those of the default export (default-imports.ts). Released job types rely on the former, so
 * such an import keeps them, with a warning.
 */

/** An import as the compiler prints it, with its variable and its quoted specifier. */
const CONVERTED_IMPORT = /^(var ([\w$]+) = )__toESM\((?=require\(("[^"]+")\))/gm;

/** What precedes a value whose keys are listed. */
const LISTING =
  /(?:Object\.(?:keys|values|entries)\(|Object\.assign\([^()]*, |JSON\.stringify\(|\.\.\.|\bfor \([^()]* in )/.source;

/** Replaces `__toESM(exports)` of each such import with `marker(specifier, exports)`. */
export function markListedImports(code: string, marker: string): string {
  return code.replaceAll(CONVERTED_IMPORT, (statement, head: string, variable: string, specifier: string) => {
    const value = `${variable.replaceAll('$', '\\$')}\\.default`;
    const isListed = new RegExp(`${LISTING}${value}(?![\\w$.?([])`).test(code);
    const isCalled = new RegExp(`\\(0, ${value}\\)|(?:new|extends) ${value}[( ]`).test(code);
    return isListed && !isCalled ? `${head}${marker}(${specifier}, ` : statement;
  });
}

/** Whether a module was compiled from an ES module with further exports beside its default. */
export function hasDefaultAndNames(exported: object): boolean {
  const names = Object.keys(exported).filter((name) => name !== '__esModule');
  return Boolean(Reflect.get(exported, '__esModule')) && names.includes('default') && names.length > 1;
}

export function listingWarning(importer: string, specifier: string): string {
  const fact = `${importer} lists the keys of its default import of "${specifier}", and gets all exports, unlike under tsx`;
  return `${fact}; add ".default" for the default export, or write "import * as" for all`;
}

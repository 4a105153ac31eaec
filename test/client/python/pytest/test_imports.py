"""No module of the package imports itself through others. Imports within functions and for type checkers count too."""

import ast
import importlib.util
import pathlib

import polarisd

PACKAGE = pathlib.Path(polarisd.__file__).parent
FILES = set(PACKAGE.rglob("*.py"))


def file_of(module):
    path = PACKAGE.parent.joinpath(*module.split("."))
    return next((file for file in (path / "__init__.py", path.with_suffix(".py")) if file in FILES), None)


def imported_by(file):
    package = ".".join(file.parent.relative_to(PACKAGE.parent).parts)
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (file_of(alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            yield from (file_of(f"{module}.{alias.name}") or file_of(module) for alias in node.names)


def test_the_imports_have_no_cycle():
    imports = {file: set(filter(None, imported_by(file))) for file in FILES}
    assert PACKAGE / "mapping.py" in imports[PACKAGE / "client.py"]
    checked = set()

    def visit(file, path):
        assert file not in path, " imports ".join(str(one.relative_to(PACKAGE)) for one in [*path[path.index(file) :], file])
        if file not in checked:
            for other in sorted(imports[file]):
                visit(other, [*path, file])
            checked.add(file)

    for file in sorted(FILES):
        visit(file, [])

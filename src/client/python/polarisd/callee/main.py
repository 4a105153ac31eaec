"""The file that the interpreter of a worker runs. The package need not be installed there, and its folder may be read-only."""

import os
import sys

if __name__ == "__main__":
    if sys.hexversion < 0x03080000:
        sys.exit("Python 3.8 or later is needed, and this is " + sys.version.split()[0])
    here = os.path.dirname(os.path.realpath(__file__))
    sys.path[:] = [os.path.dirname(os.path.dirname(here))] + [path for path in sys.path if os.path.realpath(path) != here]
    was_set, sys.dont_write_bytecode = sys.dont_write_bytecode, True
    from polarisd.callee.serve import serve

    sys.dont_write_bytecode = was_set
    sys.path.append(sys.path.pop(0))
    serve()

"""The `ottla` command, which replaces the interpreter with the binary."""

import os
import sys

from ottla._process import binary_path


def main() -> None:
    binary = binary_path()
    try:
        os.execvp(binary, [binary, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"cannot run {binary}: {error.strerror}")


if __name__ == "__main__":
    main()

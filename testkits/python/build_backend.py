"""Lets pip install this package from a clone or a git URL, by compiling the program with Go.

The wheels of a release do not use this backend: deploy/packages/testkits adds finished programs to them.
"""

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Callable
from pathlib import Path

from flit_core import buildapi

_REPOSITORY = Path(__file__).resolve().parent.parent.parent
_PROGRAM = "gregor.exe" if sys.platform == "win32" else "gregor"

build_sdist = buildapi.build_sdist


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _build_with_program(buildapi.build_wheel, wheel_directory)


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _build_with_program(buildapi.build_editable, wheel_directory)


def _build_with_program(build: Callable[[str], str], destination: str) -> str:
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        program = _provide_program(work)
        _run_wheel("unpack", "--dest", work / "unpacked", work / build(temporary))
        (content,) = (work / "unpacked").iterdir()
        scripts = content / f"{content.name}.data" / "scripts"
        scripts.mkdir(parents=True)
        shutil.copy(program, scripts / _PROGRAM)
        platform = sysconfig.get_platform().replace("-", "_").replace(".", "_")
        description = f"Wheel-Version: 1.0\nGenerator: gregor\nRoot-Is-Purelib: false\nTag: py3-none-{platform}\n"
        (content / f"{content.name}.dist-info" / "WHEEL").write_text(description)
        _run_wheel("pack", "--dest-dir", destination, content)
        return f"{content.name}-py3-none-{platform}.whl"


def _provide_program(folder: Path) -> Path:
    if chosen := os.environ.get("GREGOR_BINARY"):
        return Path(chosen)
    if not (_REPOSITORY / "cmd" / "gregor").is_dir():
        raise SystemExit("gregor-kafka: the program's source is missing: install from a whole clone, or a git URL")
    if not shutil.which("go"):
        raise SystemExit(
            "gregor-kafka: building the program needs Go: install Go, or set GREGOR_BINARY to a build of gregor"
        )
    program = folder / _PROGRAM
    # The tags are those of the Makefile, so that both builds share Go's cache.
    command = ["go", "build", "-tags=disable_grpc_modules,grpcnotrace", "-ldflags=-s -w", f"-o={program}"]
    subprocess.run([*command, "./cmd/gregor"], cwd=_REPOSITORY, check=True)
    return program


def _run_wheel(*arguments: str | Path) -> None:
    subprocess.run([sys.executable, "-m", "wheel", *arguments], check=True)

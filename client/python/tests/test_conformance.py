"""The rules of proto/executors.md, as the conformance suite judges them."""

import subprocess
import sys
from pathlib import Path

from harness.python.checkout import binary

JUDGE = Path(binary()).with_name("belfry-conformance")


def test_the_executor_keeps_all_rules() -> None:
    executor = Path(__file__).with_name("conformance_executor.py")
    done = subprocess.run([str(JUDGE), sys.executable, str(executor)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.endswith(", 0 skipped\n"), done.stdout

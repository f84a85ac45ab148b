"""Builds the programs of each SDK, and gives their commands."""

import subprocess
import sys
from functools import cache
from pathlib import Path

from harness.python.checkout import ROOT, binary


def askers() -> dict[str, list[str]]:
    """The programs of test_answers.py."""
    return {
        "Rust": [str(Path(binary()).with_name("ask"))],
        "TypeScript": ["node", f"{ROOT}/target/typescript/build/tests/ask.mjs"],
        "Go": [go()],
        "Java": [*java(), "example.belfry.programs.Ask"],
    }


def services() -> dict[str, list[str]]:
    """The programs of test_services.py."""
    return {
        "Rust": [str(Path(binary()).with_name("ask")), "serve"],
        "Python": [sys.executable, "-B", str(Path(__file__).with_name("serve.py"))],
        "TypeScript": ["node", f"{ROOT}/target/typescript/build/tests/serve.mjs"],
        "Go": [go(), "serve"],
        "Java": [*java(), "example.belfry.programs.Serve"],
    }


@cache
def go() -> str:
    program = f"{ROOT}/target/ask-go"
    subprocess.run(["go", "build", "-o", program, "./ask"], cwd=ROOT / "client/go/dev", check=True)
    return program


@cache
def java() -> list[str]:
    target = ROOT / "client/java/sdk/target"
    plugin = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
    goals = ["test-compile", f"{plugin}:build-classpath", f"-Dmdep.outputFile={target}/jars"]
    subprocess.run(["mvn", "--quiet", "--batch-mode", *goals], cwd=target.parent, check=True)
    classes = f"{target}/classes:{target}/test-classes:{(target / 'jars').read_text()}"
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classes]

"""Annotations that are evaluated late, which may name classes that are defined later or never."""

from conftest import Start


def test_annotations_that_are_evaluated_late(program: Start) -> None:
    source = """
import belfry, dataclasses
executor = belfry.Executor()

@executor.handler("work")
def work(run: NotImported, order: Orders) -> None: print(order)

@dataclasses.dataclass
class Order: id: int
type Orders = list[Order]

print(executor.trial("work", [{"id": 7}]).result)
"""
    assert program(source).ends() == (0, "[Order(id=7)]\nsucceeded\n")

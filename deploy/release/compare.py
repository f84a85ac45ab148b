#!/usr/bin/env -S python3 -B
"""usage: deploy/release/compare.py PROGRAM OTHER

Checks APPLY-1 for two builds of one commit. They work in one cluster, each leads once, and their state digests must be
equal. Nodes that are built alike would agree on a mistake of the optimiser.
"""

import sys

import loads
from cluster import Cluster, Failure, running


def agree(cluster: Cluster) -> bool:
    """Returns False while the nodes are at different entries of the log."""
    statuses = [cluster.status(api) for api in cluster.apis]
    index, *other_indexes = {status["applied_index"] for status in statuses}
    if other_indexes:
        return False
    digests = [status.get("state_digest") for status in statuses]
    if not all(digests):
        raise Failure("the state is too large for a digest: make the loads smaller")
    if len(set(digests)) > 1:
        raise Failure(f"the digests at index {index} differ: {list(zip(cluster.programs, digests, strict=True))}")
    print(f"all nodes have the digest {digests[0]} at index {index}", file=sys.stderr)
    return True


if len(sys.argv) != 3:
    sys.exit(__doc__)
program, other = sys.argv[1:]
with running([program, other, program], secured=True) as cluster:
    for turn, api in enumerate(cluster.apis[:2]):
        cluster.hand_over(api)
        loads.storm(cluster, 500)
        loads.crud(cluster, 64)
        loads.everyday(cluster, f"turn-{turn}", 100)
        cluster.wait_until("all nodes have applied the same entries", lambda: agree(cluster))

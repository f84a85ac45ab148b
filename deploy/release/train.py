#!/usr/bin/env -S python3 -B
"""usage: deploy/release/train.py PROGRAM

Runs an instrumented program as three nodes, executors and clients. The compiler makes the code that ran here fast, and
the rest small. So there are two clusters: a plain one, and one with TLS and tokens.
"""

import sys

import loads
from cluster import running

if len(sys.argv) != 2:
    sys.exit(__doc__)
for secured, due in ((False, 30_000), (True, 10_000)):
    with running(sys.argv[1:] * 3, secured=secured) as cluster:
        loads.storm(cluster, due)
        loads.crud(cluster, due // 10)
        loads.everyday(cluster, "shop", due // 20)

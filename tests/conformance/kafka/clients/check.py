"""Verifies that a smoke test received every record exactly once and in order.

Input lines on stdin: `total N` once, and for each received record
`PHASE MEMBER PARTITION OFFSET KEY VALUE HEADER` (smoke.py defines the three phases).
Prints `ok` and exits with 0, or prints the errors and fails.
"""
import sys
from collections import defaultdict

total, rows = None, []
for line in sys.stdin:
    f = line.split()
    if len(f) == 2 and f[0] == "total":
        total = int(f[1])
    elif len(f) == 7 and f[0] in "123":
        rows.append((f[0], f[1], int(f[2]), int(f[3]), f[4], int(f[5]), f[6]))

wrong, seen, home, log, last = [], defaultdict(int), {}, defaultdict(dict), {}
for phase, member, partition, offset, key, value, header in rows:
    seen[value] += 1
    log[partition][offset] = value
    if home.setdefault(key, partition) != partition:
        wrong.append(f"key {key} in partitions {home[key]} and {partition}")
    if key != f"k{value % 50}" or not header.startswith("codec="):
        wrong.append(f"message {value} has unexpected key {key}, header {header}")
    if last.get((phase, member, partition), -1) >= offset:
        wrong.append(f"partition {partition}: offset {offset} after {last[phase, member, partition]}")
    last[phase, member, partition] = offset

if total is None:
    wrong.append("the program did not finish")
else:
    missing = [v for v in range(total) if not seen[v]]
    doubled = [v for v in seen if seen[v] > 1]
    if missing:
        wrong.append(f"{len(missing)} of {total} missing, first {missing[0]}")
    if doubled:
        wrong.append(f"{len(doubled)} doubled, first {min(doubled)}")
for partition, records in log.items():
    values = [records[o] for o in sorted(records)]
    if values != sorted(values):
        wrong.append(f"partition {partition} has messages out of order")
if len(log) != 3:
    wrong.append(f"records in {len(log)} partitions, not 3")
if len({r[1] for r in rows if r[0] == "1"}) != 2:
    wrong.append("a group member received no records")
if any(r[0] == "3" for r in rows):
    wrong.append("records were redelivered after all offsets were committed")

print("; ".join(wrong[:3]) + (f"; … {len(wrong)} errors" if len(wrong) > 3 else "") if wrong else "ok")
sys.exit(1 if wrong else 0)

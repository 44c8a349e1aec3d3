why: Failovers are counted per instance. One that has reached the threshold stays, and another may still fail over.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, NODE4: up}
  groups:
    WEB: {parallel: 2, threshold: 1, at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['SITE#1 fails', everything settles, 'SITE#1 fails', 'SITE#2 fails']
plan:
  - deny WEB#1
  - move WEB#2 NODE2 -> NODE4 (a resource failed)
because:
  - SITE#1 failed; but it has reached its FailoverThreshold of 1 in 6 h; it will be retried there
  - SITE failed; SITE#2 failed; NODE4 is the next node that can take it; NODE3 already has an instance of WEB
then: {WEB#1: NODE3, WEB#2: NODE4}

why: As SAP ENSA1 needs it, ASCS fails over to the node of ERS, which leaves once ASCS is online.
nodes: 3
groups:
  ASCS: NODE1
  ERS: NODE2
set:
  ASCS: {AntiAffinityClassNames: sap, FailoverFollows: ERS}
  ERS: {AntiAffinityClassNames: sap}
event: [[ASCS hangs, NODE1 dies], ASCS continues]
steps:
- ASCS hangs, NODE1 dies:
  - stop ASCS on NODE1
- ASCS continues:
  - start ASCS on NODE2
  - stop ERS on NODE2, because it has anti-affinity with ASCS, and NODE3 is free
  - start ERS on NODE3
then:
  ASCS: NODE2
  ERS: NODE3

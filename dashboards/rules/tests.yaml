# Unit tests for promtool. Generated from dashboards/src/rules.
rule_files: [cairn-validators.yaml, cairn-operator.yaml]
evaluation_interval: 1m
tests:
- name: "CairnNoValidators: all four are down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x5 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x5 0+0x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x5 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x5 stale'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnNoValidators
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Prometheus reads the metrics of no validator: none runs, or none can be reached. Clients can neither write nor read.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoValidators.md","summary":"No validator of ledgers/demo responds"}
- name: "CairnNoValidators: one of four responds"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x5 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnNoValidators
- name: "CairnNoValidators: only an observer is left"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnNoValidators
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Prometheus reads the metrics of no validator: none runs, or none can be reached. Clients can neither write nor read.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoValidators.md","summary":"No validator of ledgers/demo responds"}
- name: "CairnNoQuorum: two of four are down"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 -1+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x4 -1+0x16'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoQuorum
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No validator can reach more than two thirds of the voting power; the best connected one lacks 2. Until they are connected again nothing is decided: clients cannot write, reads continue.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoQuorum.md","summary":"Validators of ledgers/demo see no quorum"}
- name: "CairnNoQuorum: one is disconnected, and the others have a quorum of the voting power"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '9+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '9+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '8+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoQuorum
- name: "CairnNoQuorum: during the foundation"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnNoQuorum
- name: "CairnNoLeader: a quorum without a leader"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x16'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x4 0+0x16'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoLeader
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators with 3 of the voting power are connected, and none of them sees a leader of the log, which protocols 1 and 2 need: new transactions are not ordered, clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoLeader.md","summary":"The log of ledgers/demo has no leader"}
- name: "CairnNoLeader: protocol 3 decides without a leader"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoLeader
- name: "CairnNoLeader: one validator lost its log and sees no leader; the others see one"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoLeader
- name: "CairnNoLeader: no quorum, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoLeader
- name: "CairnQuorumAtRisk: one of four is down"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Voting power of 1 is missing. The remaining validators are a quorum only if none of them fails: after one more loss, nothing is decided.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnQuorumAtRisk.md","summary":"One more loss stops ledgers/demo"}
- name: "CairnQuorumAtRisk: one of four is connected and does not vote, which only its own metrics show"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Voting power of 1 is missing. The remaining validators are a quorum only if none of them fails: after one more loss, nothing is decided.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnQuorumAtRisk.md","summary":"One more loss stops ledgers/demo"}
- name: "CairnQuorumAtRisk: only the connection between two of four is down"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
- name: "CairnQuorumAtRisk: one of seven does not vote"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '7+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '6+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '2+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
- name: "CairnQuorumAtRisk: three validators never tolerate a fault"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
- name: "CairnQuorumAtRisk: one of seven is down, and another one may fail"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '6+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
- name: "CairnQuorumAtRisk: a rolling update"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3 3 4 3 3 4 3 3 4 3 3 4 3 3 4 3 3 4 3 3 4'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1'
  alert_rule_test:
  - eval_time: 19m
    alertname: CairnQuorumAtRisk
- name: "CairnChainStalled: transactions are pending, and nothing is decided"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '40+1x4 44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '40+1x4 44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"7 transactions are pending, there is a quorum, and no block was decided for five minutes: clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnChainStalled.md","summary":"The chain of ledgers/demo is stalled"}
- name: "CairnChainStalled: nothing is decided in protocol 3, which needs no leader"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"7 transactions are pending, there is a quorum, and no block was decided for five minutes: clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnChainStalled.md","summary":"The chain of ledgers/demo is stalled"}
- name: "CairnChainStalled: an idle chain"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
- name: "CairnChainStalled: the store is unreachable, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
- name: "CairnChainStalled: the log has no leader before protocol 3, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
- name: "CairnChainStalled: under load, and blocks are decided"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '700+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+60x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
- name: "CairnChainStalled: transactions are pending only at a disconnected validator"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
- name: "CairnRoundsHigh: every other block takes three rounds"
  interval: 1m
  input_series:
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+20x60'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnRoundsHigh
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Validators often reject the first proposal of a block, or receive it too late. Validators that are down do not explain all of it. Commits are slow.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnRoundsHigh.md","summary":"Blocks of ledgers/demo take 2 rounds"}
- name: "CairnRoundsHigh: one proposer of four is down"
  interval: 1m
  input_series:
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+50x60'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+40x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnRoundsHigh
- name: "CairnRoundsHigh: too few blocks for an average"
  interval: 1m
  input_series:
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+2x60'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+1x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnRoundsHigh
- name: "CairnVoteLatencyHigh: most decisions take two seconds"
  interval: 1m
  input_series:
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="2.5"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnVoteLatencyHigh
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"One block in ten takes that long or longer from its proposal to its decision: the network, the disks or the CPUs are slow. Commits are slow.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnVoteLatencyHigh.md","summary":"Voting in ledgers/demo takes 2.312s"}
- name: "CairnVoteLatencyHigh: a few slow blocks of an idle chain"
  interval: 1m
  input_series:
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+0x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="2.5"}'
    values: '0+1x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+1x60'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+1x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnVoteLatencyHigh
- name: "CairnVoteLatencyHigh: validators on several continents"
  interval: 1m
  input_series:
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnVoteLatencyHigh
- name: "CairnDoubleSign: the first piece of evidence"
  interval: 1m
  input_series:
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="votes"}'
    values: '_x10 1+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnDoubleSign
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators hold the proof that a key signed two different votes or proposals where one is allowed: a key was copied, a volume was restored, or a member is malicious. The ledger is correct while less than a third of the voting power does so.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDoubleSign.md","summary":"A validator of ledgers/demo signed two conflicting messages"}
- name: "CairnDoubleSign: another one, hours later"
  interval: 1m
  input_series:
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="votes"}'
    values: '1+0x120 2+0x30'
  alert_rule_test:
  - eval_time: 125m
    alertname: CairnDoubleSign
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators hold the proof that a key signed two different votes or proposals where one is allowed: a key was copied, a volume was restored, or a member is malicious. The ledger is correct while less than a third of the voting power does so.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDoubleSign.md","summary":"A validator of ledgers/demo signed two conflicting messages"}
- name: "CairnDoubleSign: evidence from hours ago"
  interval: 1m
  input_series:
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="votes"}'
    values: '_x10 1+0x240'
  alert_rule_test:
  - eval_time: 200m
    alertname: CairnDoubleSign
- name: "CairnLogUnavailable: a quorum without a leader"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x26'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnLogUnavailable
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"No validator sees a leader of the log. Clients can write: batches go directly to all validators, and each proposer chooses their order.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogUnavailable.md","summary":"ledgers/demo decides blocks without its log"}
- name: "CairnLogUnavailable: there is no log"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnLogUnavailable
- name: "CairnLogUnavailable: protocol 2, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnLogUnavailable
- name: "CairnLogUnavailable: no quorum, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnLogUnavailable
- name: "CairnLogBypassed: the log is late for nineteen batches of twenty"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+95x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '0+5x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnLogBypassed
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The log has a leader, and orders almost no batch in time. Clients can write. If the log is slow or busy, let proposers wait longer for it with log_wait_ms (spec.logWait on Kubernetes). If the members are too far apart for a log, the order direct is the remedy.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogBypassed.md","summary":"95% of the batches of ledgers/demo bypass the log"}
- name: "CairnLogBypassed: the log is late only at one distant member"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+100x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="direct"}'
    values: '0+25x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="log"}'
    values: '0+75x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnLogBypassed
- name: "CairnLogBypassed: there is no log, or it has no leader"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+100x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnLogBypassed
- name: "CairnLogBypassed: too few batches for a share"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+1x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnLogBypassed
- name: "CairnLeaderDeposed: deposed every twenty minutes"
  interval: 1m
  input_series:
  - series: 'cairn_order_deposed{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnLeaderDeposed
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It takes the lead of the log and does not order the batches of the others, who then replace it. Clients can write. Its disk or its line is too slow, or it is malicious.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLeaderDeposed.md","summary":"dave of ledgers/demo is deposed as leader again and again"}
- name: "CairnLeaderDeposed: deposed once"
  interval: 1m
  input_series:
  - series: 'cairn_order_deposed{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x20 0+0x60'
  alert_rule_test:
  - eval_time: 61m
    alertname: CairnLeaderDeposed
- name: "CairnProposerPassedOver: a connected peer fails each turn that it gets"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="bob"}'
    values: '0+0x60'
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="bob"}'
    values: '0.01+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '0.9+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnProposerPassedOver.md","summary":"dave of ledgers/demo keeps failing as proposer"}
- name: "CairnProposerPassedOver: only the failing validator is scraped"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnProposerPassedOver.md","summary":"dave of ledgers/demo keeps failing as proposer"}
- name: "CairnProposerPassedOver: it was restarted under load, and the chain has been quiet since"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '0 1+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '0.01+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0 5000+1x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnProposerPassedOver
- name: "CairnProposerPassedOver: it is down, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
- name: "CairnProposerPassedOver: it does not vote, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
- name: "cairn:validator_behind:blocks is 30"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '12'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '30'
  promql_expr_test:
  - expr: 'round(cairn:validator_behind:blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}, 0.001)'
    eval_time: 0m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}'
      value: 30
- name: "cairn:validator_behind:blocks is 40"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3'
  promql_expr_test:
  - expr: 'round(cairn:validator_behind:blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}, 0.001)'
    eval_time: 0m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}'
      value: 40
- name: "CairnValidatorDown: one of two is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorDown
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Other validators of the federation respond. This one does not run, or Prometheus cannot reach it. The ledger continues without it while there is a quorum.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorDown.md","summary":"alice of ledgers/demo does not respond"}
- name: "CairnValidatorDown: all are down, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorDown
- name: "CairnValidatorDown: restarted within two minutes"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0 0 1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnValidatorDown
- name: "CairnValidatorDown: a pod was moved and has another address"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",pod="old"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",pod="new"}'
    values: '1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorDown
- name: "CairnValidatorDown: an observer is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnValidatorDown
- name: "CairnValidatorRestarting: every few minutes"
  interval: 5m
  input_series:
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100 100 200 300 300 400 500 500 600 600'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnValidatorRestarting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its process restarted 5 times within an hour. Its exit code has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorRestarting.md","summary":"alice of ledgers/demo restarts repeatedly"}
- name: "CairnValidatorRestarting: an update, and a drained node"
  interval: 5m
  input_series:
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100 100 100 300 300 300 500 500 500 500'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnValidatorRestarting
- name: "CairnPeersMissing: one of three is disconnected, and the alert names it"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x4 0+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '2+0x4 1+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '2+0x4 1+0x25'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus sees no validator that is down: the network between them fails, or a member elsewhere is down. Each missing validator counts as lost.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPeersMissing.md","summary":"alice of ledgers/demo is not connected to 2 others"}
- name: "CairnPeersMissing: a validator that Prometheus does not scrape is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus sees no validator that is down: the network between them fails, or a member elsewhere is down. Each missing validator counts as lost.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPeersMissing.md","summary":"alice of ledgers/demo is not connected to 1 others"}
- name: "CairnPeersMissing: one is down, and no other validator is connected to it"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
- name: "CairnPeersMissing: during the foundation"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
- name: "CairnPeersMissing: a federation of one"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
- name: "CairnValidatorNotVoting: a volume was lost, and with it the key"
  interval: 1m
  input_series:
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorNotVoting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It follows the chain and signs nothing: its voting power is missing. Its /status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorNotVoting.md","summary":"alice of ledgers/demo does not vote"}
- name: "CairnValidatorNotVoting: it catches up after a restart"
  interval: 1m
  input_series:
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorNotVoting
- name: "CairnValidatorNotVoting: during the foundation"
  interval: 1m
  input_series:
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorNotVoting
- name: "CairnValidatorLagging: it falls behind"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+30x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+60x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnValidatorLagging
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It is connected to the others and does not catch up: its disk, its CPU or its network is too slow. Its reads are outdated, and its votes arrive too late to count.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorLagging.md","summary":"alice of ledgers/demo is 900 blocks behind"}
- name: "CairnValidatorLagging: it catches up after a restart"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+200x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100000+60x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '100000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '100000+60x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnValidatorLagging
- name: "CairnValidatorLagging: it is disconnected"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnValidatorLagging
- name: "CairnValidatorLagging: an observer is behind"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+60x30'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '5+0x30'
  - series: 'cairn_observer{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnValidatorLagging
- name: "CairnSearchBehind: the index does not progress"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+10x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+0x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnSearchBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"250 blocks that are older than that are missing in its search index: /api/v1/assets, /api/v1/metadata and filters do not find their content. Nothing else is affected.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSearchBehind.md","summary":"The search index of alice of ledgers/demo is more than 15 minutes behind"}
- name: "CairnSearchBehind: the validator keeps no index"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+10x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnSearchBehind
- name: "CairnSearchBehind: a minute behind under load"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+10x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '90+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnSearchBehind
- name: "CairnSearchBehind: idle"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+0x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+0x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnSearchBehind
- name: "CairnPendingFull: by number"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '45000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000000+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"More transactions arrive than are decided. When the mempool is full, clients get POOL_FULL (503) and must retry.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPendingFull.md","summary":"The mempool of alice of ledgers/demo is 90% full"}
- name: "CairnPendingFull: by size"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60397977+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"More transactions arrive than are decided. When the mempool is full, clients get POOL_FULL (503) and must retry.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPendingFull.md","summary":"The mempool of alice of ledgers/demo is 90% full"}
- name: "CairnPendingFull: a burst"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0 45000 47000 100+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
- name: "CairnPendingFull: during the foundation, without a mempool"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
- name: "CairnDuplicateValidator: a copy of its volume was started on another machine"
  interval: 1m
  input_series:
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x10'
  alert_rule_test:
  - eval_time: 6m
    alertname: CairnDuplicateValidator
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"They have the same key, or one runs on a copy of the other's data. Both have stopped signing, so that they cannot sign two different things: the voting power of this validator is missing until one of them is stopped.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDuplicateValidator.md","summary":"Two processes run as alice of ledgers/demo"}
- name: "CairnDuplicateValidator: the other process was stopped"
  interval: 1m
  input_series:
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x5 0+0x10'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnDuplicateValidator
- name: "CairnClockOff: an hour ahead"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3600+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That is the difference to the median of the clocks of its peers; a negative one means that this clock is behind. The times of the blocks that it proposes are wrong, and others may reject its proposals.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockOff.md","summary":"The clock of alice of ledgers/demo is off by 1h 0m 0s"}
- name: "CairnClockOff: a few seconds behind"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-2.5+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That is the difference to the median of the clocks of its peers; a negative one means that this clock is behind. The times of the blocks that it proposes are wrong, and others may reject its proposals.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockOff.md","summary":"The clock of alice of ledgers/demo is off by -2.5s"}
- name: "CairnClockOff: a paused virtual machine whose clock was corrected"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0 -40 -40 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
- name: "CairnClockOff: within a second"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0.8+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
- name: "CairnLogRecovered: detected at a start"
  interval: 1m
  input_series:
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 1+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnLogRecovered
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Entries that it had acknowledged were gone or damaged. It has them again and nothing is lost, but its disk loses data that it confirmed, or older data was restored.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogRecovered.md","summary":"alice of ledgers/demo fetched its copy of the ordered log again"}
- name: "CairnLogRecovered: detected while it runs"
  interval: 1m
  input_series:
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x70 1+0x60'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnLogRecovered
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Entries that it had acknowledged were gone or damaged. It has them again and nothing is lost, but its disk loses data that it confirmed, or older data was restored.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogRecovered.md","summary":"alice of ledgers/demo fetched its copy of the ordered log again"}
- name: "CairnLogRecovered: hours ago"
  interval: 1m
  input_series:
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 1+0x240'
  alert_rule_test:
  - eval_time: 200m
    alertname: CairnLogRecovered
- name: "CairnDiskSlow: one in ten takes a second"
  interval: 1m
  input_series:
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="0.01"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="0.5"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="1.0"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="+Inf"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+100x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnDiskSlow
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"One in a hundred writes takes 950ms or longer until it is durable. The validator signs and stores nothing before that: its votes and proposals are late, and while it leads the log, the log is.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskSlow.md","summary":"The disk of alice of ledgers/demo is slow"}
- name: "CairnDiskSlow: all within ten milliseconds"
  interval: 1m
  input_series:
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="0.01"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="+Inf"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+100x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnDiskSlow
- name: "CairnDiskSlow: one slow write among few"
  interval: 1m
  input_series:
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="raft", le="0.01"}'
    values: '0+2x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="raft", le="0.5"}'
    values: '0+2x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="raft", le="1.0"}'
    values: '0+3x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="raft", le="+Inf"}'
    values: '0+3x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="raft"}'
    values: '0+3x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnDiskSlow
- name: "CairnDiskAlmostFull: five of a hundred gigabytes"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '5e9+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100e9+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskAlmostFull.md","summary":"The volume of alice of ledgers/demo has 5% left"}
- name: "CairnDiskAlmostFull: a small volume on which the validator takes no transactions"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60e6+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '300e6+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskAlmostFull.md","summary":"The volume of alice of ledgers/demo has 20% left"}
- name: "CairnDiskAlmostFull: 400 of 5000 gigabytes"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '400e9+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '5000e9+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
- name: "CairnDiskAlmostFull: during the foundation, before the size is known"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
- name: "CairnStoreRepaired: detected at a start"
  interval: 1m
  input_series:
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 3+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnStoreRepaired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"3 blocks and files within an hour were damaged on its volume, and were replaced. Nothing is lost, but a disk that damages data will do so again.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreRepaired.md","summary":"alice of ledgers/demo replaced damaged data"}
- name: "CairnStoreRepaired: hours ago"
  interval: 1m
  input_series:
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 3+0x240'
  alert_rule_test:
  - eval_time: 200m
    alertname: CairnStoreRepaired
- name: "CairnFdsRunningOut: almost all"
  interval: 1m
  input_series:
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x30'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1024+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnFdsRunningOut
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"At the limit, the validator can open neither connections nor files. A file that cannot be opened ends the process.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFdsRunningOut.md","summary":"alice of ledgers/demo has 97.66% of its file descriptors open"}
- name: "CairnFdsRunningOut: a quarter"
  interval: 1m
  input_series:
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '16000+0x30'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '65536+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnFdsRunningOut
- name: "CairnCertificateAlmostExpired: an hour is left"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4200+0x60'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnCertificateAlmostExpired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Clients that check certificates cannot connect to this validator after it expires, in 1h 0m 0s.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateAlmostExpired.md","summary":"The API certificate of alice of ledgers/demo expires within hours, or has expired"}
- name: "CairnCertificateAlmostExpired: it has expired"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x60'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnCertificateAlmostExpired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Clients that check certificates cannot connect to this validator after it expires, in -10m 0s.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateAlmostExpired.md","summary":"The API certificate of alice of ledgers/demo expires within hours, or has expired"}
- name: "CairnCertificateAlmostExpired: a day is left"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '86400+0x60'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnCertificateAlmostExpired
- name: "CairnCertificateAlmostExpired: plain HTTP"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnCertificateAlmostExpired
- name: "CairnSignerFailing: it stays away"
  interval: 1m
  input_series:
  - series: 'cairn_signer_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnSignerFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The validator still votes on blocks, but signs nothing with its member key. After 30 days its peers refuse new connections.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSignerFailing.md","summary":"The signer of alice of ledgers/demo fails"}
- name: "CairnSignerFailing: it has just failed"
  interval: 1m
  input_series:
  - series: 'cairn_signer_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x15 1+0x15'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnSignerFailing
- name: "CairnStoreUnreachable: PD is unreachable"
  interval: 1m
  input_series:
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnStoreUnreachable
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"The validator can neither read nor write its state: reads get STORE_UNAVAILABLE, and its vote is missing. Validators that share this TiKV fail together, and then clients cannot write. It continues automatically when TiKV responds.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreUnreachable.md","summary":"TiKV does not respond to alice of ledgers/demo"}
- name: "CairnStoreUnreachable: a leader election in TiKV"
  interval: 1m
  input_series:
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0 1+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnStoreUnreachable
- name: "CairnStoreUnreachable: during the foundation, without a store"
  interval: 1m
  input_series:
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnStoreUnreachable
- name: "CairnStoreDamaged: the scrub found two"
  interval: 1m
  input_series:
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60 2+0x60'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnStoreDamaged
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"2 rows within an hour. The validator never served them and restores them from certified blocks. But another program writes to the keys of the ledger, or TiKV lost data.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreDamaged.md","summary":"alice of ledgers/demo found missing or damaged rows in TiKV"}
- name: "CairnStoreDamaged: two were found last week"
  interval: 1m
  input_series:
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x120'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnStoreDamaged
- name: "CairnTikvErrors: one in ten"
  interval: 1m
  input_series:
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="yes"}'
    values: '0+90x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="unreachable"}'
    values: '0+10x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnTikvErrors
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The validator retries them, which slows commits and reads. TiKV or the network to it has a problem.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvErrors.md","summary":"10% of the calls to TiKV by alice of ledgers/demo fail"}
- name: "CairnTikvErrors: one in a hundred, and calls that TiKV refused because of a conflict"
  interval: 1m
  input_series:
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="yes"}'
    values: '0+80x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="insert", outcome="refused"}'
    values: '0+19x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="unreachable"}'
    values: '0+1x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnTikvErrors
- name: "CairnTikvErrors: it is unreachable, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="unreachable"}'
    values: '0+10x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnTikvErrors
- name: "CairnPruningHeldBack: the backup has stopped"
  interval: 1m
  input_series:
  - series: 'cairn_pruning_held_blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '40+0x200'
  alert_rule_test:
  - eval_time: 180m
    alertname: CairnPruningHeldBack
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its disk grows beyond what retention allows. Usually no verified backup has these blocks, or a sink is behind. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPruningHeldBack.md","summary":"alice of ledgers/demo cannot drop its old blocks"}
- name: "CairnPruningHeldBack: an hourly backup releases them"
  interval: 1m
  input_series:
  - series: 'cairn_pruning_held_blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '40+0x100 0+0x5 40+0x100'
  alert_rule_test:
  - eval_time: 180m
    alertname: CairnPruningHeldBack
- name: "CairnHistoryAtRisk: the backup was deleted"
  interval: 1m
  input_series:
  - series: 'cairn_history_at_risk{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x60'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnHistoryAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Neither a verified backup nor enough validators have its pruned blocks, or it cannot fetch blocks that the others have pruned. One more lost disk may lose that history for good.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnHistoryAtRisk.md","summary":"alice of ledgers/demo knows of no safe copy of blocks that it lacks"}
- name: "CairnHistoryAtRisk: a validator with all blocks restarts"
  interval: 1m
  input_series:
  - series: 'cairn_history_at_risk{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x40 1+0x5 0+0x20'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnHistoryAtRisk
- name: "CairnErasurePending: its disk is full"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_pending_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnErasurePending
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its files may still hold data that a committed erasure covers, and it signs no confirmation. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnErasurePending.md","summary":"alice of ledgers/demo has not carried out an erasure"}
- name: "CairnErasurePending: a large erasure takes two minutes"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_pending_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x18 60 120 0+0x10'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnErasurePending
- name: "CairnFalseErasure: a peer withholds data"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_false_marks_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60 2+0x60'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnFalseErasure
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"A peer or a backup has left out data that no committed erasure covers. The node fetches the block from another peer.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFalseErasure.md","summary":"alice of ledgers/demo got a block that was erased without authority"}
- name: "CairnFalseErasure: it happened last week"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_false_marks_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x120'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnFalseErasure
- name: "cairn:write_errors:ratio_rate5m is 0.05"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v1/transactions", status="202"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/assets", status="500"}'
    values: '0+50x20'
  promql_expr_test:
  - expr: 'round(cairn:write_errors:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0.05
- name: "cairn:write_errors:ratio_rate5m is 0"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  promql_expr_test:
  - expr: 'round(cairn:write_errors:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0
- name: "cairn:slow_commits:ratio_rate5m is 0.25"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+75x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x20'
  promql_expr_test:
  - expr: 'round(cairn:slow_commits:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0.25
- name: "cairn:slow_commits:ratio_rate5m is 0"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1"}'
    values: '0+100x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x20'
  promql_expr_test:
  - expr: 'round(cairn:slow_commits:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0
- name: "CairnWriteErrorsBurnFast: one in ten for an hour"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+10x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnWriteErrorsBurnFast
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Requests with transactions are answered with a 5xx. At this rate, the allowance for 30 days (one in a thousand) is used up within days. A retry may succeed.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnWriteErrorsBurnFast.md","summary":"10% of the writes to ledgers/demo fail"}
- name: "CairnWriteErrorsBurnFast: it has ended, as the short window shows"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+10x30 300+0x60'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnWriteErrorsBurnFast
- name: "CairnWriteErrorsBurnFast: half of four requests"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+0x50 1+0x4 2+0x30'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+0x50 1+0x4 2+0x30'
  alert_rule_test:
  - eval_time: 58m
    alertname: CairnWriteErrorsBurnFast
- name: "CairnWriteErrorsBurnFast: a high burn rate with only five errors"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+3x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+0x60 1+1x4 5+0x20'
  alert_rule_test:
  - eval_time: 67m
    alertname: CairnWriteErrorsBurnFast
- name: "CairnWriteErrorsBurnFast: errors of clients"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+10x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="400"}'
    values: '0+90x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="429"}'
    values: '0+90x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnWriteErrorsBurnFast
- name: "CairnCommitLatencyBurnFast: nine of ten"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+1x90'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnCommitLatencyBurnFast
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Every client that writes is affected. At this rate, the allowance for 30 days (five of a hundred) is used up within days.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCommitLatencyBurnFast.md","summary":"90% of the commits of ledgers/demo take longer than a second"}
- name: "CairnCommitLatencyBurnFast: a proposer that is down delays one block in four"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+75x90'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnCommitLatencyBurnFast
- name: "CairnCommitLatencyBurnFast: too few commits"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+0x90'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+1x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnCommitLatencyBurnFast
- name: "CairnObserverDown: it has crashed"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnObserverDown
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus cannot scrape it. Its readers and its sinks get nothing; the validators are not affected.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverDown.md","summary":"The observer audit of ledgers/demo is down"}
- name: "CairnObserverDown: a validator is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnObserverDown
- name: "CairnObserverBehind: it reaches no validator"
  interval: 1m
  input_series:
  - series: 'cairn_observer{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '1+0x30'
  - series: 'cairn_observer_staleness_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+60x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnObserverBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It has not been current for 20m 0s, and does not catch up. It refuses reads, unless stale ones are allowed, and its sinks are behind too.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverBehind.md","summary":"The observer audit of ledgers/demo is behind"}
- name: "CairnObserverBehind: a new observer that catches up"
  interval: 1m
  input_series:
  - series: 'cairn_observer{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '1+0x30'
  - series: 'cairn_observer_staleness_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+60x30'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+1000x30'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '90000+10x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnObserverBehind
- name: "CairnSourceLying: the first lie to an observer"
  interval: 1m
  input_series:
  - series: 'cairn_observer_source_lies_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",validator="bob"}'
    values: '_x5 1+0x9'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSourceLying
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"bob"}
      exp_annotations: {"description":"It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSourceLying.md","summary":"An observer or a sink of ledgers/demo got an invalid block"}
- name: "CairnSourceLying: a lie to a sink"
  interval: 1m
  input_series:
  - series: 'cairn_sink_source_faults_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", fault="invalid"}'
    values: '0+0x60 2+0x20'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnSourceLying
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSourceLying.md","summary":"An observer or a sink of ledgers/demo got an invalid block"}
- name: "CairnSourceLying: an old lie, and a source that is down"
  interval: 1m
  input_series:
  - series: 'cairn_observer_source_lies_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",validator="bob"}'
    values: '1+0x80'
  - series: 'cairn_sink_source_faults_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", fault="unreachable"}'
    values: '0+5x80'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnSourceLying
- name: "CairnReadDisagreement: two signatures for another result"
  interval: 1m
  input_series:
  - series: 'cairn_read_disagreements_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+0x60 2+0x20'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnReadDisagreement
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That signature was not used. One of the two has a damaged index or another version, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnReadDisagreement.md","summary":"audit of ledgers/demo and a validator disagree on a certified read"}
- name: "CairnReadDisagreement: last week"
  interval: 1m
  input_series:
  - series: 'cairn_read_disagreements_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '2+0x80'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnReadDisagreement
- name: "CairnSinkStopped: inside a node, after a restore"
  interval: 1m
  input_series:
  - series: 'cairn_sink_stopped{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkStopped
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkStopped.md","summary":"The sink postgres of ledgers/demo has stopped"}
- name: "CairnSinkStopped: its own process has ended"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_sink="postgres"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkStopped
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkStopped.md","summary":"The sink postgres of ledgers/demo has stopped"}
- name: "CairnSinkStopped: a restart"
  interval: 1m
  input_series:
  - series: 'cairn_sink_stopped{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_sink="postgres"}'
    values: '1+0x7 0 0 0 1+0x9'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkStopped
- name: "CairnSinkBehind: it gains no block"
  interval: 1m
  input_series:
  - series: 'cairn_sink_behind_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0+60x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnSinkBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It lacks a block that is 30m 0s old, and does not catch up. Readers of its target see an earlier state.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkBehind.md","summary":"The sink postgres of ledgers/demo is behind"}
- name: "CairnSinkBehind: a first load that catches up"
  interval: 1m
  input_series:
  - series: 'cairn_sink_behind_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '90000-900x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnSinkBehind
- name: "CairnSinkBehind: it fails, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_sink_behind_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0+60x40'
  - series: 'cairn_sink_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnSinkBehind
- name: "CairnSinkFailing: the database is down"
  interval: 1m
  input_series:
  - series: 'cairn_sink_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnSinkFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It cannot read the ledger or write to its target. It retries, and continues without a gap when the cause is gone.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkFailing.md","summary":"The sink postgres of ledgers/demo keeps failing"}
- name: "CairnSinkFailing: a failover of the database"
  interval: 1m
  input_series:
  - series: 'cairn_sink_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0+0x12 1 1 1 0'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnSinkFailing
- name: "CairnSinkDeadLetters: two wait"
  interval: 1m
  input_series:
  - series: 'cairn_sink_dead_letters{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="webhook.shop"}'
    values: '0 2+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkDeadLetters
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"webhook.shop"}
      exp_annotations: {"description":"The receiver of a webhook has rejected 2 events. It lacks them until a person sends them again.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkDeadLetters.md","summary":"The sink webhook.shop of ledgers/demo has dead letters"}
- name: "CairnSinkDeadLetters: they were sent again"
  interval: 1m
  input_series:
  - series: 'cairn_sink_dead_letters{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="webhook.shop"}'
    values: '2+0x7 0+0x9'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkDeadLetters
- name: "CairnOutboxWaiting: the ledger has no quorum"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="outbox"}'
    values: '0+60x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOutboxWaiting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It has waited for 15m 0s. The application shows its work as pending meanwhile.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOutboxWaiting.md","summary":"A row of the outbox of ledgers/demo is not settled"}
- name: "CairnOutboxWaiting: refused rows wait for their deadlines"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="outbox"}'
    values: '300+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOutboxWaiting
- name: "CairnPreparedTransactionWaiting: the ledger has no quorum"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="prepared"}'
    values: '0+60x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: CairnPreparedTransactionWaiting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical","sink":"postgres"}
      exp_annotations: {"description":"It has waited for 5m 0s. It keeps its locks in PostgreSQL, and holds up VACUUM in its database.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPreparedTransactionWaiting.md","summary":"A prepared transaction waits for the ledger ledgers/demo"}
- name: "CairnPreparedTransactionWaiting: each ends at its deadline"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="prepared"}'
    values: '31+0x20'
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="outbox"}'
    values: '200+0x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: CairnPreparedTransactionWaiting
- name: "CairnGatewayFailing: both replicas have a wrong secret"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="two"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnGatewayFailing: the validators refuse its API key"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnGatewayFailing: every tenth write has no outcome"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="committed"}'
    values: '0+90x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="unknown"}'
    values: '0+10x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnGatewayFailing: one of two replicas is down, and customers have too few points"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="two"}'
    values: '0+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="refused"}'
    values: '0+90x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="unknown"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
- name: "CairnGatewayFailing: a validator crashes with payments in progress"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="committed"}'
    values: '0+90x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="unknown"}'
    values: '0+0x4 64+0x15'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
- name: "CairnLinkFrozen: the other ledger was restored"
  interval: 1m
  input_series:
  - series: 'cairn_link_frozen{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '0+0x5 1+0x40'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkFrozen
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"The other ledger had a recovery or a fork. No shares move over the link until the members have compared both ledgers and reopened it.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkFrozen.md","summary":"The link partners of ledgers/demo is frozen"}
- name: "CairnLinkFrozen: it was reopened"
  interval: 1m
  input_series:
  - series: 'cairn_link_frozen{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '1+0x5 0+0x40'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkFrozen
- name: "CairnMovesStuck: the other ledger is down"
  interval: 1m
  input_series:
  - series: 'cairn_link_oldest_move_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnMovesStuck
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Their shares stay locked until the other ledger proves an arrival or an expiry. Usually it has no quorum, or one ledger cannot reach the other.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnMovesStuck.md","summary":"The link partners of ledgers/demo has moves that do not end"}
- name: "CairnMovesStuck: one validator lags"
  interval: 1m
  input_series:
  - series: 'cairn_link_oldest_move_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_oldest_move_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",link="partners"}'
    values: '0+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnMovesStuck
- name: "CairnLinkUnchecked: an API key was revoked"
  interval: 1m
  input_series:
  - series: 'cairn_link_unchecked_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_open{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '1+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkUnchecked
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"No validator has seen the other ledger for ten minutes. Nothing arrives from it, and the link may trust validators that have left.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkUnchecked.md","summary":"The link partners of ledgers/demo does not follow the other ledger"}
- name: "CairnLinkUnchecked: the link is closed"
  interval: 1m
  input_series:
  - series: 'cairn_link_unchecked_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_open{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '0+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkUnchecked
- name: "CairnLinkNotElected: the chain id is wrong"
  interval: 1m
  input_series:
  - series: 'cairn_links_file_problem{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkNotElected
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its file of links is invalid, or a link of it cannot be elected. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkNotElected.md","summary":"alice of ledgers/demo lacks a link that it is configured with"}
- name: "CairnLinkNotElected: a new shard starts"
  interval: 1m
  input_series:
  - series: 'cairn_links_file_problem{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x35 1+0x10'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkNotElected
- name: "CairnOperatorDown: both replicas are down"
  interval: 1m
  input_series:
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x4 stale'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnOperatorDown
    exp_alerts:
    - exp_labels: {"severity":"warning"}
      exp_annotations: {"description":"Prometheus reads the metrics of no operator: none runs, or none can be reached. Validators run unchanged; nothing is changed or repaired, and no status is updated, until it is back.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorDown.md","summary":"The Cairn operator does not respond"}
- name: "CairnOperatorDown: one of two runs"
  interval: 1m
  input_series:
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x4 stale'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="b"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnOperatorDown
- name: "CairnOperatorNoLeader: no replica is leader"
  interval: 1m
  input_series:
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x4 0+0x20'
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="b"}'
    values: '0+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOperatorNoLeader
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"Its replicas run, and none holds the Lease: nothing is changed or repaired, and no status is updated. Validators run unchanged.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorNoLeader.md","summary":"The Cairn operator in cairn-system has no leader"}
- name: "CairnOperatorNoLeader: the CRD is missing, for which there is another alert"
  interval: 1m
  input_series:
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x20'
  - series: 'cairn_operator_crd_missing{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOperatorNoLeader
- name: "CairnOperatorNoLeader: one replica is leader"
  interval: 1m
  input_series:
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x20'
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="b"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOperatorNoLeader
- name: "CairnOperatorReconcileErrors: a quota always refuses a pod"
  interval: 1m
  input_series:
  - series: 'cairn_operator_errors_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="refused"}'
    values: '0 0 0 0 0 1 1 1 1 1 2 2 2 2 2 3 3 3 3 3 4 4 4 4 4 5 5 5 5 5 6 6 6 6 6 7 7 7 7 7 8 8 8 8 8 9'
  alert_rule_test:
  - eval_time: 44m
    alertname: CairnOperatorReconcileErrors
    exp_alerts:
    - exp_labels: {"kind":"refused","namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"3 failed within 15 minutes. trouble: the API server fails; refused, conflict: a person must act; bug: a defect in Cairn. The affected clusters are not managed.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorReconcileErrors.md","summary":"Reconciliations of the Cairn operator in cairn-system fail (refused)"}
- name: "CairnOperatorReconcileErrors: the API server was unreachable for a minute"
  interval: 1m
  input_series:
  - series: 'cairn_operator_errors_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="trouble"}'
    values: '0+0x10 5 9+0x60'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnOperatorReconcileErrors
- name: "CairnOperatorReconcileErrors: the Lease was lost"
  interval: 1m
  input_series:
  - series: 'cairn_operator_errors_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="lost"}'
    values: '0+3x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnOperatorReconcileErrors
- name: "CairnOperatorReconcileStuck: one is stuck"
  interval: 1m
  input_series:
  - series: 'cairn_operator_pass_age_seconds{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0 0+60x30'
  alert_rule_test:
  - eval_time: 16m
    alertname: CairnOperatorReconcileStuck
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"It began 15m 0s ago; normal ones take milliseconds, or seconds if the API server is slow. The affected cluster is not managed.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorReconcileStuck.md","summary":"A reconciliation of the Cairn operator in cairn-system does not end"}
- name: "CairnOperatorReconcileStuck: many short reconciliations"
  interval: 1m
  input_series:
  - series: 'cairn_operator_pass_age_seconds{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0 1 20 0 3 1 0 25 9 1 0 0 1 0 0 2 7'
  alert_rule_test:
  - eval_time: 16m
    alertname: CairnOperatorReconcileStuck
- name: "CairnOperatorCrdMissing: the chart of the CRDs is not installed"
  interval: 1m
  input_series:
  - series: 'cairn_operator_crd_missing{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnOperatorCrdMissing
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"The operator has nothing to manage. Deleting the CRD deletes the objects and pods of all clusters; the volumes remain.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorCrdMissing.md","summary":"The CRD BlockchainCluster is not installed, and an operator in cairn-system needs it"}
- name: "CairnOperatorCrdMissing: it is installed"
  interval: 1m
  input_series:
  - series: 'cairn_operator_crd_missing{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1 1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnOperatorCrdMissing
- name: "CairnOperatorCrdOutdated: the operator was upgraded, the CRD was not"
  interval: 1m
  input_series:
  - series: 'cairn_operator_crd_outdated{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x4 1+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnOperatorCrdOutdated
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"The API server silently drops fields that the operator supports and the CRD lacks.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorCrdOutdated.md","summary":"The CRD BlockchainCluster does not match the version of the operator in cairn-system"}
- name: "CairnOperatorCrdOutdated: an upgrade, CRDs first"
  interval: 1m
  input_series:
  - series: 'cairn_operator_crd_outdated{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x4 1+0x4 0+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnOperatorCrdOutdated
- name: "CairnOperatorUndecodable: one was written for a later version"
  interval: 1m
  input_series:
  - series: 'cairn_operator_clusters_undecodable{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x4 1+0x20'
  - series: 'cairn_operator_clusters_undecodable{namespace="cairn-system",job="cairn-operator",instance="b"}'
    values: '0+0x4 1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOperatorUndecodable
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"They contain something that this version of the operator does not support: it does not change them, nor update their status.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorUndecodable.md","summary":"The operator in cairn-system cannot read 1 BlockchainClusters"}
- name: "CairnOperatorUndecodable: all can be read"
  interval: 1m
  input_series:
  - series: 'cairn_operator_clusters_undecodable{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOperatorUndecodable
- name: "CairnOperatorWatchFailures: an RBAC permission is missing"
  interval: 1m
  input_series:
  - series: 'cairn_operator_watch_failures_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="pods"}'
    values: '0+6x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnOperatorWatchFailures
    exp_alerts:
    - exp_labels: {"kind":"pods","namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"90 attempts failed within 15 minutes: the API server is down, or denies it. The operator detects changes late or not at all.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorWatchFailures.md","summary":"The Cairn operator in cairn-system cannot watch pods"}
- name: "CairnOperatorWatchFailures: the API server was restarted, twice"
  interval: 1m
  input_series:
  - series: 'cairn_operator_watch_failures_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="pods"}'
    values: '0+0x10 3+0x10 6+0x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnOperatorWatchFailures
- name: "CairnClusterDegraded: an image cannot be pulled"
  interval: 1m
  input_series:
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Ready"}'
    values: '3+0x4 2+0x30'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="ImagePullFailed"}'
    values: '_x4 1+0x30'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="b",reason="ImagePullFailed"}'
    values: '_x4 1+0x30'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnClusterDegraded
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","reason":"ImagePullFailed","severity":"warning"}
      exp_annotations: {"description":"Reported by the operator in cairn-system as the reason of their condition Ready. kubectl get bcc --all-namespaces lists them, kubectl describe bcc has the message.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClusterDegraded.md","summary":"1 BlockchainClusters are not ready: ImagePullFailed"}
- name: "CairnClusterDegraded: ready, suspended, awaiting approval"
  interval: 1m
  input_series:
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Ready"}'
    values: '3+0x40'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Suspended"}'
    values: '1+0x40'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="AwaitingApproval"}'
    values: '1+0x40'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Founding"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnClusterDegraded
- name: "CairnBackupStale: backups fail"
  interval: 1m
  input_series:
  - series: 'cairn_operator_backup_schedules{namespace="cairn-system",job="cairn-operator",instance="a",reason="BackupFailed"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnBackupStale
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","reason":"BackupFailed","severity":"warning"}
      exp_annotations: {"description":"Reported by the operator in cairn-system. If all volumes of such a ledger are lost, its newest blocks are lost. kubectl get ledgerbackupschedules --all-namespaces lists them.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnBackupStale.md","summary":"1 BlockchainClusters have no current backup: BackupFailed"}
- name: "CairnBackupStale: current and suspended schedules"
  interval: 1m
  input_series:
  - series: 'cairn_operator_backup_schedules{namespace="cairn-system",job="cairn-operator",instance="a",reason="Current"}'
    values: '2+0x30'
  - series: 'cairn_operator_backup_schedules{namespace="cairn-system",job="cairn-operator",instance="a",reason="Suspended"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnBackupStale
- name: "CairnBackupUnverified: a file of a backup is missing"
  interval: 1m
  input_series:
  - series: 'cairn_operator_backup_schedules{namespace="cairn-system",job="cairn-operator",instance="a",reason="Unverified"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnBackupUnverified
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"Reported by the operator in cairn-system: the last verification failed, or there never was one. kubectl get ledgerbackupschedules --all-namespaces lists them.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnBackupUnverified.md","summary":"The backups of 1 BlockchainClusters are not proven to restore"}
- name: "CairnBackupUnverified: the next backup was verified"
  interval: 1m
  input_series:
  - series: 'cairn_operator_backup_schedules{namespace="cairn-system",job="cairn-operator",instance="a",reason="Unverified"}'
    values: '1+0x9 stale'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnBackupUnverified
- name: "CairnRestoreRehearsalFailed: the backup cannot be read"
  interval: 1m
  input_series:
  - series: 'cairn_operator_restore_rehearsals{namespace="cairn-system",job="cairn-operator",instance="a",reason="RehearsalFailed"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnRestoreRehearsalFailed
    exp_alerts:
    - exp_labels: {"namespace":"cairn-system","severity":"warning"}
      exp_annotations: {"description":"Reported by the operator in cairn-system: a real restore may fail, too. kubectl get ledgerrestorerehearsals --all-namespaces lists them.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnRestoreRehearsalFailed.md","summary":"The restore rehearsals of 1 BlockchainClusters have failed or are overdue"}
- name: "CairnRestoreRehearsalFailed: one has succeeded, and one takes long"
  interval: 1m
  input_series:
  - series: 'cairn_operator_restore_rehearsals{namespace="cairn-system",job="cairn-operator",instance="a",reason="Restored"}'
    values: '1+0x30'
  - series: 'cairn_operator_restore_rehearsals{namespace="cairn-system",job="cairn-operator",instance="a",reason="Running"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnRestoreRehearsalFailed
- name: "nothing fires: a federation under load"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+8x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '0+400x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="direct"}'
    values: '0+8x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="log"}'
    values: '0+400x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="direct"}'
    values: '0+8x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="log"}'
    values: '0+400x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="direct"}'
    values: '0+8x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="log"}'
    values: '0+400x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a federation without a log"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+400x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '0+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="direct"}'
    values: '0+400x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="log"}'
    values: '0+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="direct"}'
    values: '0+400x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="log"}'
    values: '0+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="direct"}'
    values: '0+400x80'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="log"}'
    values: '0+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+40000x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '0+39500x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+40000x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+120x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '0+119x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '0+600x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '0+598x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '0+600x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '0+10000x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '0+1x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '12000+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+132x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '400+120x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a federation without write requests"
  interval: 1m
  input_series:
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a federation that waits for its genesis"
  interval: 1m
  input_series:
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a federation shortly after its start"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '_x60 0+8x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '_x60 0+400x20'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 500+120x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '_x60 1+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '_x60 0+39500x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 15000000000+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 20000000000+0x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '_x60 0+120x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '_x60 0+119x20'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+120x20'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '_x60 0+600x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '_x60 0+598x20'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '_x60 0+600x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 500+120x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '_x60 0+10000x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '_x60 0+1x20'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 3+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 67108864+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 12000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 50000+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 3+0x20'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+120x20'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+132x20'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 400+120x20'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 4+0x20'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1048576+0x20'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 60+0x20'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1000+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x60 1+0x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="direct"}'
    values: '_x60 0+8x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="log"}'
    values: '_x60 0+400x20'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 500+120x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '_x60 1+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '_x60 0+39500x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 15000000000+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 20000000000+0x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '_x60 0+120x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '_x60 0+119x20'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+120x20'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '_x60 0+600x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '_x60 0+598x20'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '_x60 0+600x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 500+120x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '_x60 0+10000x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '_x60 0+1x20'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 3+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 67108864+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 12000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 50000+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 3+0x20'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+120x20'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+132x20'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 400+120x20'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 4+0x20'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1048576+0x20'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 60+0x20'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1000+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '_x60 1+0x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="direct"}'
    values: '_x60 0+8x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="log"}'
    values: '_x60 0+400x20'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 500+120x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '_x60 1+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '_x60 0+39500x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 15000000000+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 20000000000+0x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '_x60 0+120x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '_x60 0+119x20'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+120x20'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '_x60 0+600x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '_x60 0+598x20'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '_x60 0+600x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 500+120x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '_x60 0+10000x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '_x60 0+1x20'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 3+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 67108864+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 12000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 50000+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 3+0x20'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+120x20'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+132x20'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 400+120x20'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 4+0x20'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1048576+0x20'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 60+0x20'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1000+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '_x60 1+0x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="direct"}'
    values: '_x60 0+8x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="log"}'
    values: '_x60 0+400x20'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 500+120x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '_x60 1+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '_x60 0+39500x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+40000x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 15000000000+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 20000000000+0x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '_x60 0+120x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '_x60 0+119x20'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+120x20'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '_x60 0+600x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '_x60 0+598x20'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '_x60 0+600x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 500+120x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '_x60 0+10000x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '_x60 0+1x20'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 3+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 67108864+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 12000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 50000+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 3+0x20'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+120x20'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+132x20'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 400+120x20'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 4+0x20'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1048576+0x20'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 60+0x20'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1000+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '_x60 1+0x20'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a suspended federation, whose pods and targets are gone"
  interval: 1m
  input_series:
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x20 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x20 stale'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '850+0x20 stale'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x20 stale'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x20 stale'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '850+0x20 stale'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x20 stale'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '5000+0x20 stale'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '70+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '2+0x20 stale'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20 stale'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x20 stale'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20 stale'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20 stale'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x20 stale'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x20 stale'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x20 stale'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20 stale'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20 stale'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x20 stale'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x20 stale'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x20 stale'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20 stale'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x20 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x20 stale'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '850+0x20 stale'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x20 stale'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x20 stale'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '850+0x20 stale'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x20 stale'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '5000+0x20 stale'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '70+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '2+0x20 stale'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x20 stale'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x20 stale'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x20 stale'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x20 stale'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x20 stale'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x20 stale'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x20 stale'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20 stale'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20 stale'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x20 stale'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x20 stale'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x20 stale'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20 stale'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x20 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x20 stale'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '850+0x20 stale'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x20 stale'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x20 stale'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '850+0x20 stale'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x20 stale'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '5000+0x20 stale'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '70+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '2+0x20 stale'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x20 stale'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x20 stale'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x20 stale'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x20 stale'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x20 stale'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x20 stale'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x20 stale'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x20 stale'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x20 stale'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x20 stale'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x20 stale'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x20 stale'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x20 stale'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x20 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x20 stale'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '850+0x20 stale'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x20 stale'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x20 stale'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x20 stale'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '850+0x20 stale'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x20 stale'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '5000+0x20 stale'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '5000+0x20 stale'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '70+0x20 stale'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '2+0x20 stale'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x20 stale'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x20 stale'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x20 stale'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x20 stale'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x20 stale'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x20 stale'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x20 stale'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x20 stale'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x20 stale'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x20 stale'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x20 stale'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x20 stale'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x20 stale'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x20 stale'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a rolling update"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+8x30 stale _ 0+8x50'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '0+400x30 stale _ 0+400x50'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x30 stale _ 4460+120x50'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+40000x30 stale _ 0+40000x50'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+39500x30 stale _ 0+39500x50'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+40000x30 stale _ 0+40000x50'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x30 stale _ 15000000000+0x50'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x30 stale _ 20000000000+0x50'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+120x30 stale _ 0+120x50'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+119x30 stale _ 0+119x50'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x30 stale _ 0+120x50'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '0+600x30 stale _ 0+600x50'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '0+598x30 stale _ 0+598x50'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+600x30 stale _ 0+600x50'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+120x30 stale _ 4460+120x50'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '0+10000x30 stale _ 0+10000x50'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '0+1x30 stale _ 0+1x50'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30 stale _ 3+0x50'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x30 stale _ 67108864+0x50'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '12000+0x30 stale _ 12000+0x50'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x30 stale _ 50000+0x50'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30 stale _ 3+0x50'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+120x30 stale _ 0+120x50'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+132x30 stale _ 0+132x50'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '400+120x30 stale _ 4360+120x50'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30 stale _ 0+0x50'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30 stale _ 4+0x50'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30 stale _ 4+0x50'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30 stale _ 4+0x50'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x30 stale _ 1048576+0x50'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x30 stale _ 60+0x50'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x30 stale _ 1000+0x50'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30 stale _ 1+0x50'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="direct"}'
    values: '0+8x40 stale _ 0+8x40'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",path="log"}'
    values: '0+400x40 stale _ 0+400x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x40 stale _ 5660+120x40'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+40000x40 stale _ 0+40000x40'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '0+39500x40 stale _ 0+39500x40'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+40000x40 stale _ 0+40000x40'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x40 stale _ 15000000000+0x40'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x40 stale _ 20000000000+0x40'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '0+120x40 stale _ 0+120x40'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '0+119x40 stale _ 0+119x40'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x40 stale _ 0+120x40'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '0+600x40 stale _ 0+600x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '0+598x40 stale _ 0+598x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '0+600x40 stale _ 0+600x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+120x40 stale _ 5660+120x40'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '0+10000x40 stale _ 0+10000x40'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '0+1x40 stale _ 0+1x40'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x40 stale _ 3+0x40'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x40 stale _ 67108864+0x40'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '12000+0x40 stale _ 12000+0x40'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x40 stale _ 50000+0x40'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x40 stale _ 3+0x40'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+120x40 stale _ 0+120x40'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+132x40 stale _ 0+132x40'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '400+120x40 stale _ 5560+120x40'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x40 stale _ 0+0x40'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x40 stale _ 4+0x40'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x40 stale _ 4+0x40'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x40 stale _ 4+0x40'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x40 stale _ 1048576+0x40'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x40 stale _ 60+0x40'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x40 stale _ 1000+0x40'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x40 stale _ 1+0x40'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="direct"}'
    values: '0+8x50 stale _ 0+8x30'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",path="log"}'
    values: '0+400x50 stale _ 0+400x30'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x50 stale _ 6860+120x30'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+40000x50 stale _ 0+40000x30'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '0+39500x50 stale _ 0+39500x30'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+40000x50 stale _ 0+40000x30'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x50 stale _ 15000000000+0x30'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x50 stale _ 20000000000+0x30'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '0+120x50 stale _ 0+120x30'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '0+119x50 stale _ 0+119x30'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x50 stale _ 0+120x30'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '0+600x50 stale _ 0+600x30'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '0+598x50 stale _ 0+598x30'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '0+600x50 stale _ 0+600x30'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+120x50 stale _ 6860+120x30'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '0+10000x50 stale _ 0+10000x30'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '0+1x50 stale _ 0+1x30'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x50 stale _ 3+0x30'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x50 stale _ 67108864+0x30'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '12000+0x50 stale _ 12000+0x30'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x50 stale _ 50000+0x30'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x50 stale _ 3+0x30'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+120x50 stale _ 0+120x30'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+132x50 stale _ 0+132x30'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '400+120x50 stale _ 6760+120x30'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x50 stale _ 0+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x50 stale _ 4+0x30'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x50 stale _ 4+0x30'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x50 stale _ 4+0x30'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x50 stale _ 1048576+0x30'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x50 stale _ 60+0x30'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x50 stale _ 1000+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x50 stale _ 1+0x30'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="direct"}'
    values: '0+8x60 stale _ 0+8x20'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",path="log"}'
    values: '0+400x60 stale _ 0+400x20'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x60 stale _ 8060+120x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+40000x60 stale _ 0+40000x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '0+39500x60 stale _ 0+39500x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+40000x60 stale _ 0+40000x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x60 stale _ 15000000000+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x60 stale _ 20000000000+0x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '0+120x60 stale _ 0+120x20'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '0+119x60 stale _ 0+119x20'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x60 stale _ 0+120x20'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '0+600x60 stale _ 0+600x20'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '0+598x60 stale _ 0+598x20'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '0+600x60 stale _ 0+600x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+120x60 stale _ 8060+120x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '0+10000x60 stale _ 0+10000x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '0+1x60 stale _ 0+1x20'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x60 stale _ 3+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x60 stale _ 67108864+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '12000+0x60 stale _ 12000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x60 stale _ 50000+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x60 stale _ 3+0x20'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+120x60 stale _ 0+120x20'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+132x60 stale _ 0+132x20'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '400+120x60 stale _ 7960+120x20'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x60 stale _ 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60 stale _ 4+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60 stale _ 4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60 stale _ 4+0x20'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x60 stale _ 1048576+0x20'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x60 stale _ 60+0x20'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x60 stale _ 1000+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60 stale _ 1+0x20'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: an operator of two replicas"
  interval: 1m
  input_series:
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="b",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '1+0x40 0+0x39'
  - series: 'cairn_operator_leader{namespace="cairn-system",job="cairn-operator",instance="b"}'
    values: '0+0x41 1+0x38'
  - series: 'cairn_operator_errors_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="lost"}'
    values: '_x40 1+0x40'
  - series: 'cairn_operator_errors_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="trouble"}'
    values: '_x20 2+0x10 4+0x49'
  - series: 'cairn_operator_watch_failures_total{namespace="cairn-system",job="cairn-operator",instance="a",kind="pods"}'
    values: '_x20 3+0x60'
  - series: 'cairn_operator_pass_age_seconds{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x40 2+0x3 0+0x36'
  - series: 'cairn_operator_crd_missing{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x80'
  - series: 'cairn_operator_crd_outdated{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x80'
  - series: 'cairn_operator_clusters_undecodable{namespace="cairn-system",job="cairn-operator",instance="a"}'
    values: '0+0x80'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Ready"}'
    values: '3+0x80'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Suspended"}'
    values: '1+0x80'
  - series: 'cairn_operator_clusters{namespace="cairn-system",job="cairn-operator",instance="a",reason="Crashed"}'
    values: '_x40 1+0x3 stale'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m
- name: "nothing fires: a federation beside other programs with problems"
  interval: 1m
  input_series:
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x80'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",version="0.1.0"}'
    values: '1+0x80'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="1.0"}'
    values: '850+0x80'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '15000000000+0x80'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '20000000000+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="+Inf"}'
    values: '900+0x80'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",le="0.5"}'
    values: '850+0x80'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="+Inf"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal",le="0.01"}'
    values: '5000+0x80'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",class="journal"}'
    values: '5000+0x80'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="202"}'
    values: '70+0x80'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",route="v2/transactions",status="503"}'
    values: '2+0x80'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '67108864+0x80'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '50000+0x80'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '3+0x80'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_ready{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '900+0x80'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '500+0x80'
  - series: 'cairn_search_off{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+0x80'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x80'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1048576+0x80'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '60+0x80'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1000+0x80'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x80'
  - series: 'cairn_operator_build_info{namespace="cairn-system",job="cairn-operator",instance="a",version="0.1.0"}'
    values: '1+0x80'
  - series: 'up{job="machines",instance="n1"}'
    values: '0+0x80'
  - series: 'up{job="machines",instance="n2"}'
    values: '1+0x80'
  - series: 'process_start_time_seconds{job="machines",instance="n2"}'
    values: '1000+60x80'
  - series: 'process_open_fds{job="machines",instance="n2"}'
    values: '1024+0x80'
  - series: 'process_max_fds{job="machines",instance="n2"}'
    values: '1024+0x80'
  promql_expr_test:
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 20m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 66m
  - expr: 'ALERTS{alertstate="firing"}'
    eval_time: 80m

//! The next step for each reason of a condition.

/// What to do about a condition with this reason; `LEDGER` is the name of the object. `None` if nothing is
/// wrong.
#[must_use]
pub fn next_step(reason: &str) -> Option<&'static str> {
    NEXT_STEPS.iter().find(|(known, _)| *known == reason).map(|(_, step)| *step)
}

#[rustfmt::skip]
const NEXT_STEPS: &[(&str, &str)] = &[
    // Under way.
    ("Founding",             "nothing: the validators make their keys, and the genesis follows when all have them"),
    ("Starting",             "nothing: validators usually start within a minute"),
    ("Updating",             "nothing: one validator after the other is changed"),
    ("Connecting",           "nothing: the status says more within seconds"),
    ("Retrying",             "nothing, unless it stays: the operator tries again"),
    ("Resizing",             "nothing: the volumes grow while they are in use"),
    ("Provisioning",         "if it stays, look at the claims: kubectl describe pvc"),
    ("Suspending",           "nothing: the validators are being stopped"),
    ("Joining",              "nothing, unless it stays: kubectl cairn logs LEDGER has the reason"),
    ("Restoring",            "nothing: the chain continues once every validator of the backup runs"),
    ("UpgradePending",       "every validator has to run this version, and other organisations have to set the same chain.protocol"),
    ("ElectionAwaited",      "nothing: the validators propose the election"),
    ("ElectionOpen",         "other organisations have to make the same change in their objects, or to vote with cairn federation approve"),
    ("ElectionProposed",     "to agree, make the same change in this object; otherwise nothing"),
    ("KeyNotElected",        "nothing, unless it stays: other organisations have to list the new keys, and the others need a quorum"),
    // A person decided it.
    ("Paused",               "set spec.paused to false to let changes go on"),
    ("Suspended",            "set spec.suspend to false to start the validators"),
    ("AwaitingApproval",     "kubectl cairn approve LEDGER"),
    ("AwaitingDeletion",     "delete the pod that is named: kubectl delete pod"),
    // It waits for something else.
    ("NotCaughtUp",          "nothing: the next validator is changed when this one has all blocks"),
    ("QuorumAtRisk",         "bring back the validators that do not vote; the change goes on by itself then"),
    ("NotAsked",             "the operator cannot reach the validator: look at its pod, and at network policies between the namespaces"),
    ("NotChecked",           "correct the spec: SpecValid names the field"),
    ("NotPlanned",           "correct the spec: SpecValid names the field"),
    // The spec.
    ("SpecInvalid",          "correct the field that is named: kubectl edit bcc LEDGER"),
    ("PrefixConflict",       "give this ledger another spec.tikv.keyPrefix: in a new object, or after removing spec.tikv if only the order uses it"),
    ("OrderChangeHeld",      "do what the message says, or put spec.order back; other changes go on"),
    ("KeyChangeHeld",        "put memberKeySecret back as it was, or do what the message says; other changes go on"),
    ("NameConflict",         "delete or rename the object that is named, or the ledger"),
    ("GenesisMismatch",      "correct spec.chain.chainId or the genesis that spec.bootstrap names"),
    ("GenesisMissing",       "put the ConfigMap back, as the message says"),
    ("ApplyRefused",         "correct the value that the message calls invalid, or what refuses the object: an admission policy, a quota or missing rights of the operator"),
    ("Refused",              "correct the spec: SpecValid names the field"),
    ("ElectionMissing",      "upgrade the chain with spec.chain.protocol: 3, or put the old list back"),
    ("ElectionRefused",      "do what the message says, or put the old list back"),
    ("CRDMissing",           "install what the message names, or remove the field that needs it"),
    // Validators.
    ("UpdateHalted",         "put the old image or configuration back, or repair the validator: kubectl cairn logs LEDGER"),
    ("ValidatorsNotReady",   "if the message does not say enough, kubectl cairn logs LEDGER has more"),
    ("RestoreFailed",        "correct the Secret or the backup that the message names; the restore is tried again"),
    ("SecretRejected",       "correct the Secret with the API keys or the certificate; the validators read it again by themselves"),
    ("ImagePullFailed",      "correct spec.image, or let the nodes log in to the registry with spec.image.pullSecrets"),
    ("PodRefused",           "the message names the quota or policy that refuses the pod"),
    ("Unschedulable",        "if the node with its volume was drained: kubectl uncordon NODE; else the message says what the nodes lack: add nodes, or ask for less"),
    ("ContainerNotCreated",  "the message names the Secret or ConfigMap that is missing"),
    ("SignerFailing",        "repair the signer; the log of the pod's container `signer` says why it fails"),
    ("OutOfMemory",          "give the validators more memory in spec.resources"),
    ("ConfigRejected",       "correct spec.config: the message names the field"),
    ("Crashed",              "kubectl cairn logs LEDGER has the last lines; the validator starts again by itself"),
    ("FormatTooNew",         "a newer version wrote these data: put the newer image back"),
    ("SafetyViolated",       "keep the validator stopped and its volume as it is. If its log names an abandoned branch, follow \"Old machines\" in the federation guide; otherwise kubectl cairn report LEDGER, and report a bug"),
    ("SignStateLocked",      "another process uses the volume: find it, and never start two with the same keys"),
    // Quorum.
    ("NoQuorum",             "no block is decided: bring back validators until the voting power that is named votes; if their volumes are lost: kubectl cairn recover LEDGER"),
    ("NotVoting",            "while there is a quorum, a validator registers a new key by itself; if it is cut off, look at the network to the validators that it misses"),
    ("OneMoreLoss",          "bring back the validators that do not vote, before another one fails"),
    ("NoSpare",              "a ledger with four validators or more can lose one: kubectl cairn members add LEDGER NAME"),
    ("SharedNode",           "add a Kubernetes node, so that each validator has its own"),
    // Keys, volumes, certificates.
    ("KeyMismatch",          "give the validator the key back that the message names: by its memberKeySecret, or with its volume"),
    ("KeyRetired",           "if it stays, delete the claim and the pod that the message names"),
    ("VolumeLost",           "if the volume still exists, bind its claim to it again; else give the validator a memberKeySecret, or remove it and add it anew"),
    ("VolumeTerminating",    "the volume is deleted when its pod stops: the message says how to keep it"),
    ("VolumeForeignChain",   "the volume belongs to another ledger: delete the claim, or give the ledger another name"),
    ("DiskFull",             "let the volumes grow: set spec.storage.data.size to more"),
    ("StoreCorrupt",         "a federation of one validator has no peer to fetch blocks from: restore a backup"),
    ("StorageFailed",        "the volume has errors: look at the node and its storage"),
    ("CertificateMissing",   "the message names the Secret that has to exist"),
    ("Expired",              "renew the certificate: the message names its Secret"),
    ("ExpiresSoon",          "renew the certificate: the message names its Secret"),
    // Observers and sinks.
    ("ObserversStarting",    "nothing, unless it stays: kubectl cairn logs LEDGER --observers has the reason"),
    ("ObserversUpdating",    "nothing: one observer after the other is changed"),
    ("AdmissionPending",     "nothing: the validators admit the key as soon as they have a quorum"),
    ("NotAdmitted",          "do what the message says; the observers connect again by themselves"),
    ("AdmissionRefused",     "correct spec.admittedObservers or spec.observers.keySecret, as the message says"),
    ("ProtocolTooOld",       "upgrade the chain with spec.chain.protocol: 3"),
    ("ObserverBehind",       "nothing, unless it stays: then give it more in spec.observers.resources, or a faster volume"),
    ("ValidatorsUnreachable", "kubectl exec LEDGER-observers-0 -- cairn status has the reason for each validator; an unusual port has to be in spec.observers.egressPorts"),
    ("NoReplicas",           "kubectl scale bcc LEDGER --replicas=1"),
    ("SinkStarting",         "nothing, unless it stays: an unusual port of a database has to be in spec.observers.egressPorts"),
    ("SinkBehind",           "nothing during the first load; otherwise its target is too slow"),
    ("SinkFailing",          "repair the target or its Secret, or open its port with spec.observers.egressPorts; the sink retries by itself"),
    ("SinkStopped",          "do what the message says, then: kubectl delete pod LEDGER-observers-0"),
    // Backups.
    ("ClusterMissing",       "create the BlockchainCluster, or name another one"),
    ("BackupFailed",         "correct what the message names, then: kubectl cairn backup LEDGER"),
    ("BackupOutdated",       "back up again; after a restore to an earlier block, to a new place"),
    ("RehearsalFailed",      "correct what the message names: a real restore would fail, too; then create the rehearsal anew"),
    ("MemberKeysOnVolumes",  "give each validator a memberKeySecret, and keep a copy of it"),
    ("Overdue",              "kubectl get jobs,cronjobs --selector cairndb.io/rehearsal-of=LEDGER says what it waits for"),
    ("Stale",                "kubectl get ledgerbackups --output wide says what the last ones wait for"),
    ("Unverified",           "make a backup with verify: true; if that fails, begin a new backup at another place"),
];

-- The health of a BlockchainCluster or ShardedLedger in Argo CD. docs/guides/kubernetes.md says how to install it.
local status = obj.status or {}
local conditions = {}
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end

local function is(name, value)
  return conditions[name] ~= nil and conditions[name].status == value
end

local function health(word, name)
  return { status = word, message = conditions[name].reason .. ": " .. conditions[name].message }
end

if conditions.Ready == nil or status.observedGeneration ~= obj.metadata.generation then
  return { status = "Progressing", message = "the operator has not seen this spec yet" }
end
local progress = (conditions.Progressing or conditions.Ready).reason
if is("Stalled", "True") then
  return health("Degraded", "Stalled")
elseif is("Suspended", "True") then
  return health("Suspended", "Suspended")
elseif progress == "Suspended" then
  return health("Suspended", "Ready")
elseif is("Degraded", "True") and (conditions.Available or conditions.Degraded).reason == "NoQuorum"
    and progress ~= "Restoring" then
  return health("Degraded", conditions.Available and "Available" or "Degraded")
elseif is("Progressing", "True") then
  return health("Progressing", "Ready")
elseif is("Available", "False") or is("Degraded", "True") or is("StorageHealthy", "False")
    or is("CertificatesValid", "False") then
  return health("Degraded", "Ready")
elseif progress == "Paused" or progress == "AwaitingApproval" or progress == "AwaitingDeletion" then
  return health("Suspended", conditions.Progressing and "Progressing" or "Ready")
elseif is("Ready", "True") then
  return health("Healthy", "Ready")
end
return health("Progressing", "Ready")

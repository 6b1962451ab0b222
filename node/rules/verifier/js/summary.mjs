// Says in words what a verified receipt proves: who gave what to whom. `cairn verify receipt` has the same
// sentences (node/program/cli/src/verify/summary.rs), and e2e/suites/driver compares both.

/**
 * Takes the parsed file of a receipt that is valid. Returns rows of a name and a text, which is never markup. `others` are
 * further valid receipts of the same chain: those of the asset and of its class prove the issuer and the decimals.
 */
export function summary(receipt, others = []) {
  const transaction = parsedOrNull(receipt.transaction)
  const terms = transaction?.metadata?.$cairn ?? {}
  if (receipt.outcome.refused) return refusedRows(receipt.outcome.refused.number, transaction, terms)
  if (receipt.data_hash && receipt.format > 2) {
    const hidden = 'a class, or whether shares were paid, issued, retired, moved or put in escrow'
    return [['terms', `left out with the data: this receipt does not show ${hidden}`]]
  }
  const ofTransfer = terms.authority ? takenRows : terms.revision ? revisedRows : transferredRows
  const origin = originOf(transaction, terms, others)
  if (origin.decimals !== undefined) {
    for (const output of transaction.outputs) output.amount = `${withPoint(output.amount, origin.decimals)} ${origin.name}`
  }
  const rows = { CREATE: createdRows, TRANSFER: ofTransfer }[transaction.operation]?.(transaction, terms) ?? []
  if (origin.text) {
    const at = rows.findIndex(([name]) => name === 'class')
    rows.splice(at < 0 ? rows.length : at, at < 0 ? 0 : 1, ['class', origin.text])
  }
  if (terms.repays) {
    rows.push(['repays', `payment ${terms.repays.payment}, as its signer says; this receipt does not show that payment`])
  }
  if (terms.class && !terms.about && !terms.declares) {
    rows.push(['now', 'not known: a receipt does not show a later withdrawal, expiry or freeze'])
  }
  if (receipt.format > 2 && origin.decimals === undefined && mayHaveDecimals(transaction.operation, terms)) {
    const isOneShare = transaction.outputs?.length === 1 && transaction.outputs[0]?.amount === '1'
    const unknown = "these amounts lack their decimal point: the asset's class says how many decimals they have"
    rows.push(['unit', isOneShare ? 'one share, the smallest amount of the asset' : unknown])
  }
  const { parents = [], group, files = [] } = terms
  for (const parent of parents) rows.push(['made from', `asset ${parent}, of which the group retired shares`])
  if (group) rows.push(['group', `one of ${group.size} transactions that were committed together, as ${group.hash}`])
  for (const it of files) rows.push(['attached', `${it.size} bytes with SHA-256 ${it.sha256}, named ${it.name}`])
  return rows
}

/** The metadata of a committed transaction without its terms, a row for each member. Numbers keep all their digits. */
export function metadataRows(receipt) {
  if (receipt.outcome.refused) return []
  const quoted = receipt.transaction.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|(-?\d[\d.eE+-]*)/g, (all, number) => (number ? `"${number}"` : all))
  const { $cairn, ...members } = parsedOrNull(quoted)?.metadata ?? {}
  if ($cairn?.authority) return []
  const shown = (value) => (typeof value === 'string' ? value : JSON.stringify(value))
  return Object.entries(members).map(([name, value]) => ['its metadata', `${name}: ${shown(value)}`])
}

/** A row for each key that gets or gives shares, with the address by which people know it. */
export function addressRows(receipt) {
  if (receipt.outcome.refused) return []
  const { inputs = [], outputs = [], metadata } = parsedOrNull(receipt.transaction) ?? {}
  const owners = outputs.filter((_, index) => index !== metadata?.$cairn?.retire).flatMap((it) => it.public_keys ?? [])
  const keys = new Set([...owners, ...inputs.flatMap((it) => it.owners_before ?? [])])
  return [...keys].map((key) => ['address', `${addressOf(key)} is the key ${key}`])
}

/** The 32 bytes of a key in bech32m (BIP 350), with the prefix `cairn`. */
export function addressOf(key) {
  const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'
  const GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3]
  const groupsOf = (number, length) => Array.from({ length }, (_, at) => Number((number >> BigInt(5 * (length - 1 - at))) & 31n))
  const step = (sum, group) => GENERATOR.reduce((next, it, bit) => ((sum >> (25 + bit)) & 1 ? next ^ it : next), ((sum & 0x1ffffff) << 5) ^ group)
  const data = groupsOf([...key].reduce((number, digit) => number * 58n + BigInt(BASE58.indexOf(digit)), 0n) << 4n, 52)
  const prefix = [...'cairn'].map((letter) => letter.charCodeAt(0))
  const checked = [...prefix.map((it) => it >> 5), 0, ...prefix.map((it) => it & 31), ...data, 0, 0, 0, 0, 0, 0]
  const checksum = groupsOf(BigInt(checked.reduce(step, 1) ^ 0x2bc830a3), 6)
  return `cairn1${[...data, ...checksum].map((it) => 'qpzry9x8gf2tvdw0s3jn54khce6mua7l'[it]).join('')}`
}

/** What the receipts of the CREATE and of the class's declaration prove about the asset whose shares a transaction has. */
function originOf(transaction, terms, others) {
  if (terms.about || terms.declares || terms.revision) return {}
  const termsOf = (it) => it?.metadata?.$cairn ?? {}
  const signers = (it) => joined(it.inputs[0].owners_before)
  const committed = others.filter((it) => !it.outcome.refused).map((it) => parsedOrNull(it.transaction))
  const asset = terms.issue ?? transaction.asset?.id ?? transaction.id
  const creation = [transaction, ...committed].find((it) => it?.id === asset)
  const { class: named, about } = termsOf(creation)
  if (!named || about || others.length === 0) return {}
  const declares = (it) => termsOf(it).declares === 'class' && it.asset.data.name === named.name && it.asset.data.version === named.version
  const declaration = committed.find(declares)
  const declared = declaration ? `, declared by ${signers(declaration)}` : ''
  const text = `${named.name}, version ${named.version}${declared}; the asset was issued by ${signers(creation)}`
  return { name: named.name, text, decimals: declaration && (declaration.asset.data.decimals ?? 0) }
}

function withPoint(shares, decimals) {
  const digits = String(BigInt(shares)).padStart(decimals + 1, '0')
  return decimals ? `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}` : digits
}

/**
 * Says what a valid verdict rests on, in the rows of node/program/cli/src/verify/basis.rs. `trust` is the parsed trust file
 * or genesis.
 */
export function basis(trust, verdict) {
  const { checkpoint, genesis = trust } = trust
  const start = checkpoint ? `the checkpoint at height ${checkpoint.height}, which names validators and binds no earlier block` : 'the genesis'
  const remedy = 'if the validators have changed since, set a later checkpoint with `cairn trust checkpoint`'
  const rows = [['rests on', `${start}: a quorum of its validators, or of any later set, can forge this; ${remedy}`]]
  const isQuorum = (power, total) => 3 * power > 2 * total
  const { validators } = checkpoint ?? genesis
  const total = validators.reduce((sum, it) => sum + it.power, 0)
  const hasSoleSigner = verdict.signers.length === 1 && isQuorum(verdict.signed_power, verdict.total_power)
  const sole = validators.find((it) => isQuorum(it.power, total))?.name ?? (hasSoleSigner && verdict.signers[0])
  if (sole) rows.push(['one key', `the key of ${sole} alone can forge this; only a checkpoint after the federation has grown ends that`])
  return rows
}

function mayHaveDecimals(operation, terms) {
  if (operation === 'TRANSFER') return !terms.revision && !terms.accept
  if (operation !== 'CREATE' || terms.about || terms.register?.records) return false
  return Boolean(terms.class || terms.arrival || terms.refund)
}

const REFUSALS = { TX_DUPLICATE: 29, BODY_DUPLICATE: 50, EXPIRED: 52 }

function refusedRows(number, transaction, { until, group }) {
  if (transaction === null) return [['meaning', 'this receipt does not show which transaction was refused']]
  switch (number) {
    case REFUSALS.TX_DUPLICATE:
      return [['meaning', 'it was committed before, and counts once']]
    case REFUSALS.BODY_DUPLICATE:
      return [['meaning', 'it was committed before with other signatures, and counts once']]
    case REFUSALS.EXPIRED: {
      const never = 'this chain never committed it, with these or other signatures, and never will'
      const limit = 'it names a group, as anybody can: that group failed only if this is a true member'
      const meaning = `it expired at ${utc(until)}: ${never}, unless a recovery takes blocks back`
      return [['meaning', meaning], ...(group ? [['group', limit]] : [])]
    }
    default:
      return [['meaning', 'this attempt changed nothing; the receipt says nothing of other attempts']]
  }
}

// The signer of an arrival or a refund is only its carrier.
function paidOutRows(outputs, { arrival, refund }) {
  const { from, to, lock, home, asset } = (arrival ?? refund).move
  return [
    arrival
      ? ['arrived', `from chain ${from}, where transaction ${lock} locked the shares`]
      : ['refunded', `the shares that transaction ${lock} locked for chain ${to}`],
    ['asset', `${asset} of chain ${home}, which has its class and issuer`],
    ...outputs.map((output) => givenRow(output, null, '')),
  ]
}

function createdRows({ id, asset, inputs, outputs }, terms) {
  if (terms.arrival || terms.refund) return paidOutRows(outputs, terms)
  const { declares, about, issue, class: named } = terms
  const keys = inputs[0].owners_before
  // Otherwise a threshold can name keys that have not signed.
  const allSigned = keys.length === 1 || named || declares || about
  const by = `${allSigned ? '' : 'some or all of '}${joined(keys)}`
  if (declares) {
    const { name, version, number, action, public_key } = asset.data
    const link = asset.data.link ?? asset.data
    const linkVersion = `version ${link.number} of the link ${link.name} to chain ${link.chain}, ${link.state}`
    const what = {
      class: `version ${version} of the class ${name}`,
      policy_vote: `a vote for policy ${number}`,
      policy: `policy ${number}`,
      observer: `the ${action === 'admit' ? 'admission' : 'revocation'} of the observer ${public_key}`,
      erasure: 'an erasure',
      erasure_vote: 'a vote for an erasure',
      link_vote: `a vote for ${linkVersion}`,
      link: linkVersion,
      link_proof: linkVersion,
      notices: 'notices for other ledgers',
      delivery: 'a delivery of notices from another ledger',
    }
    return [['declared', `${what[declares]}, by ${by}`]]
  }
  const ofClass = named && ['class', `${named.name}, version ${named.version}; an issuer of this class signed`]
  if (about) {
    const subject = about.asset ? `asset ${about.asset}` : `key ${about.key}`
    const why = terms.freeze ? reasonRows(asset?.data) : []
    return [statedRow(subject, by, terms), ...why, ...(named ? [ofClass] : [])]
  }
  return [
    issue ? ['issued', `more of asset ${issue}, by ${by}`] : ['created', `asset ${id}, by ${by}`],
    ofClass ?? ['class', 'no class: anybody can create an asset with the same data'],
    ...outputs.map((output, index) => givenRow(output, escrowOf(terms, index), '')),
  ]
}

// Only its terms make a statement a replacement, an allowance, a freeze or a handover.
function statedRow(subject, by, { successor, allow, freeze, custody }) {
  const later = 'a receipt does not show a later'
  if (successor) return ['replaced', `${subject} by ${successor}, which signs in its place`]
  if (allow) {
    const limits = `${allow.amount} shares of asset ${allow.asset} until ${utc(allow.until)}`
    return ['allowed', `${subject} to transfer ${limits}, by ${by}; ${later} end`]
  }
  if (freeze) {
    const text = `${subject}, by ${by} as the authority of the class ${freeze.class}; ${later} change`
    return [freeze.frozen ? 'frozen' : 'unfrozen', text]
  }
  if (custody) return ['handed over', `${subject} to the custodian ${custody.custodian}, by ${by}; ${later} handover`]
  return ['statement', `by ${by} about ${subject}; ${later} revocation`]
}

// The inputs of a reassignment or a withdrawal list the keys of the authority that have signed.
function takenRows({ asset, inputs, outputs, metadata }, { authority, retire, revision }) {
  const [from, by] = [joined(authority.from), joined(inputs.flatMap((input) => input.owners_before))]
  const row = ({ amount, condition, public_keys }, index) => {
    if (retire === index) return ['withdrawn', `${amount} from ${from}`]
    const to = requiredSigners(condition.details)
    const isLeft = authority.act === 'withdraw' || joined(public_keys) === from
    return isLeft ? ['left', `${amount} to ${to}`] : ['reassigned', `${amount} from ${from} to ${to}`]
  }
  return [
    ['asset', asset.id],
    ['authority', `${by} signed for the class, in place of the owner`],
    ...outputs.map(row),
    ...(revision ? [['deleted', `the record, as revision ${revision.number}`]] : []),
    ...reasonRows(metadata),
  ]
}

function revisedRows({ asset, inputs, outputs }, terms) {
  const { number, class: named } = terms.revision
  const from = joined(inputs.flatMap((input) => input.owners_before))
  const by = inputs.every((input) => input.owners_before.length === 1) ? from : `some or all of ${from}`
  const isDeleted = terms.retire !== undefined
  return [
    [isDeleted ? 'deleted' : 'updated', `record ${asset.id}, as revision ${number}, by ${by}`],
    ['class', `${named.name}, version ${named.version}`],
    ...(isDeleted ? [] : outputs.map((output, index) => givenRow(output, escrowOf(terms, index), ''))),
  ]
}

function transferredRows({ asset, inputs, outputs }, terms) {
  const from = joined(inputs.flatMap((input) => input.owners_before))
  // An output of several owners may need the signatures of only some.
  const owners = inputs.every((input) => input.owners_before.length === 1) ? from : `some or all of ${from}`
  const by = terms.allowance ? `${from}, for whom ${terms.allowance.spender} signed by allowance ${terms.allowance.id}` : owners
  // A receipt lacks the amounts of inputs, so with several givers nothing is known to be change.
  const hasOneGiver = inputs.every((input) => joined(input.owners_before) === from)
  const withdrawn = terms.retire ?? terms.move?.output
  const isKept = (output, index) =>
    hasOneGiver && joined(output.public_keys) === from && withdrawn !== index && !escrowOf(terms, index)
  const keepsAll = outputs.every(isKept)
  const row = (output, index) => {
    if (terms.retire === index) return ['retired', `${output.amount} by ${by}`]
    if (terms.move?.output === index) {
      const target = `${requiredSigners(output.condition.details)} on chain ${terms.move.to}`
      const limit = 'this receipt does not show whether they arrived or were refunded'
      return ['locked', `${output.amount} by ${by} for ${target} until ${utc(terms.move.until)}; ${limit}`]
    }
    if (keepsAll) return ['kept', `${output.amount} by ${from}, from own shares or from an escrow`]
    if (isKept(output, index)) return ['change', `${output.amount} back to ${from}`]
    return givenRow(output, escrowOf(terms, index), ` from ${by}`)
  }
  const ofClass = "not shown: the receipt of the asset's id has class and issuer"
  return [['asset', asset.id], ['class', ofClass], ...outputs.map(row)]
}

function givenRow({ amount, condition, public_keys }, escrow, from) {
  if (!escrow) return ['given', `${amount}${from} to ${requiredSigners(condition.details)}`]
  const other = public_keys.find((key) => key !== escrow.receiver)
  return ['in escrow', `${amount}${from} for ${escrow.receiver} until ${utc(escrow.until)}, then for ${other}`]
}

function requiredSigners({ public_key, threshold, subconditions }) {
  if (public_key) return public_key
  const names = subconditions.map((it) => it.public_key ?? `(${requiredSigners(it)})`)
  return names.length === threshold ? names.join(' and ') : `${threshold} of ${names.length}: ${names.join(', ')}`
}

// A refused transaction can be any bytes.
function parsedOrNull(text) {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

const reasonRows = (of) => (typeof of?.reason === 'string' ? [['its reason', of.reason]] : [])
const escrowOf = (terms, index) => terms.escrow?.find((escrow) => escrow.output === index)
const joined = (keys) => [...new Set(keys)].sort().join(' and ')
const utc = (ms) => new Date(Math.min(ms, 8.64e15)).toISOString().replace(/\.?0*Z$/, 'Z')

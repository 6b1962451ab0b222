// Performs the operations of the clients' specification with the TypeScript library: one JSON line in, one out.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import {
  attachment,
  Client,
  canonical,
  Decimals,
  Digest,
  parseExact,
  ShardedWallet,
  Shards,
  SigningKey,
  Trust,
  Wallet,
} from 'cairn-client'
import { addReaderKey, readKeyFile, readReaderFile } from 'cairn-client/node'

let ledger

/** The shard with a transaction, or else the first or only ledger. */
const having = (id) => (ledger instanceof Shards ? (id ? ledger.having(id) : ledger.first) : ledger)
const value = (result) => (ledger instanceof Shards && 'value' in result ? result.value : result)
const ids = async (result) => ({ ids: [value(await result)].flat().map((it) => it.id) })
const nothing = (result) => result.then(() => ({}))
const counted = async (result) => ({ value: [value((await result) ?? []) ?? []].flat().length })
const listed = async (rows) => (await rows.toArray()).map((it) => it.id)
const fileOf = (path) => attachment('file', readFileSync(path))
const readerFile = ({ by }) => by.replace(/key$/, 'reader')

const draft = ({ to, metadata, key, seal = {}, file, idempotent, data }) => ({
  ...(to && { shares: to.map(([to, amount]) => ({ to, amount: BigInt(amount) })) }),
  metadata,
  idempotencyKey: idempotent ? canonical(data) : key,
  seal: Object.fromEntries(Object.entries(seal).map(([field, reader]) => [field, [reader]])),
  files: file && [fileOf(file)],
})
const create = (step) => ({ ...draft(step), data: step.data, class: step.class, issue: step.issue })

async function transfer({ asset: name, retire, escrow_until: until, merge_metadata: mergeMetadata, ...step }) {
  const [asset, [to, amount]] = [name.length === 64 ? name : await ledger.resolve(name), step.to?.[0] ?? []]
  const rest = { ...draft({ ...step, to: undefined }), asset, mergeMetadata, retire: retire && BigInt(retire) }
  if (until) return { ...rest, escrow: { receiver: to, amount: BigInt(amount), until } }
  return amount === 'everything' ? { ...rest, to, amount } : { ...rest, ...draft(step) }
}

/** The step with shares in place of each amount that has a decimal point. */
async function inShares(step) {
  for (const share of (step.to ?? []).filter(([, amount]) => String(amount).includes('.'))) {
    const decimals = step.class
      ? new Decimals((await having().class(step.class)).definition.decimals)
      : await ledger.decimals(step.asset)
    share[1] = decimals.shares(share[1])
  }
  return step
}

const taking = ({ asset, from, reason, amount, key }) => ({
  asset,
  from,
  reason,
  idempotencyKey: key,
  amount: amount ? BigInt(amount) : 'everything',
})

function side({ give, get, metadata }, [paid]) {
  return {
    gives: { [give[0]]: BigInt(give[1]) },
    gets: { [get[0]]: BigInt(get[1]) },
    metadata: metadata && { [paid]: metadata },
  }
}

const definition = ({ by: _by, seal, ...fields }) => ({
  ...fields,
  sealed: seal && Object.entries(seal).map(([field, it]) => ({ field, readers: [it] })),
})

async function redeclare({ name, cosigner, add_editors: added, remove_editors: removed, ...step }) {
  const [client, changes] = [having(), definition(step)]
  if (added || removed) {
    await client.currentHeight()
    const keys = [...((await client.class(name)).definition.editors?.keys ?? []), ...(added ?? [])]
    changes.editors = { keys: keys.filter((it) => !removed?.includes(it)) }
  }
  const signers = await Promise.all([step.by, cosigner].filter(Boolean).map((it) => readKeyFile(it)))
  return ids(new Wallet(client, ...signers).changeClass(name, changes))
}

/** `wallet` writes on any shard, and `local` on that of the step's transaction. */
const writes = (wallet, local) => ({
  create: (step) => ids(wallet.create(create(step))),
  transfer: async (step) => ids(wallet.transfer(await transfer(step))),
  move: ({ asset, ledger: toLedger, receiver: to, amount, key, metadata }) =>
    nothing(wallet.move({ asset, metadata, toLedger, to, amount: BigInt(amount), idempotencyKey: key })),
  async split(step) {
    const { idempotencyKey, ...shared } = create(step)
    const [parts, issuer] = [
      step.parts.map((data) => ({ ...shared, data })),
      step.issuer && (await readKeyFile(step.issuer)),
    ]
    return ids(wallet.split({ asset: step.asset, retire: BigInt(step.retire), parts, issuer, idempotencyKey }))
  },
  offer: async (step) => ({
    offer: value(await wallet.offer({ ...side(step, step.get), with: step.with, until: step.until })).toText(),
  }),
  accept: (step) => ids(wallet.accept(step.offer, side(step, step.give))),
  declare: (step) => ids(local.declareClass(definition(step))),
  redeclare,
  attest: (step) =>
    ids(
      wallet.attest(
        { [/^[0-9a-f]+$/.test(step.about) ? 'asset' : 'key']: step.about },
        { ...create(step), once: true },
      ),
    ),
  freeze: ({ by: _by, ...freeze }) => counted(wallet.freeze(freeze)),
  unfreeze: ({ by: _by, ...freeze }) => counted(wallet.unfreeze(freeze)),
  recall: async ({ asset, reason }) => ({ value: (await wallet.recall({ asset, reason })).frozen.length }),
  end_recall: async ({ asset, reason }) => ({ value: (await wallet.endRecall({ asset, reason })).frozen.length }),
  reassign: (step) => counted(wallet.reassign({ ...taking(step), to: step.receiver })),
  withdraw: (step) => counted(wallet.withdraw(taking(step))),
  hand_over: ({ asset, receiver }) => counted(wallet.handOver({ asset, to: receiver })),
  update_record: ({ id, revision, data, keep_version: keepVersion }) =>
    ids(wallet.updateRecord({ record: id, revision, data, keepVersion })),
  accept_rules: ({ id }) => counted(wallet.acceptRules({ record: id })),
  delete_record: ({ id, revision }) => ids(wallet.deleteRecord({ record: id, revision })),
  async exchange_data({ id, with: other }) {
    const { sent } = await local.transact(async (records) => {
      const [first, second] = [await records.get(id), await records.get(other)]
      records.set(id, second.data)
      records.set(other, first.data)
    })
    return ids(sent)
  },
  revoke: ({ id }) => ids(local.revoke(id)),
  claim: ({ id, amount }) => ids(local.claim({ escrow: id, amount: amount ? BigInt(amount) : 'everything' })),
  cancel: ({ id }) => ids(local.cancel(id)),
  reverse: ({ id }) => ids(local.reverse(id)),
  refund: ({ id }) => ids(local.refund(id)),
  publish: async (step) => nothing(local.publishReaderKey(await addReaderKey(readerFile(step)))),
  open: async (step) => ({
    value: (await local.client.open(step.id, await readReaderFile(readerFile(step))))[step.field].value,
  }),
  erase: ({ id }) => nothing(local.erase({ transactions: [id] })),
  vote: async ({ classes_only }) => ({ value: await local.voteForPolicy({ classes_only, class_makers: null }) }),
})

const reads = (client) => ({
  balance: ({ owner, asset, ...query }) => ledger.balance(owner, asset, query).then((it) => it.total ?? it),
  async record({ id }) {
    const { revision, deleted, data } = value(await ledger.record(id))
    return [revision, deleted ? 'deleted' : data]
  },
  statements: ({ asset }) => listed(client.attestations({ about: asset })),
  assets: ({ signer }) => listed(client.assets({ issuer: signer })),
  search: async ({ words }) => (await client.search(words)).items.map((it) => it.id),
  async first_event({ owners }) {
    for await (const { id } of client.stream({ from: 1, public_key: owners, events: 'transaction' })) return id
  },
  digest: async ({ trust }) => (await client.digest(new Trust(readFileSync(trust)))).proven.digest,
  verify_inclusion: async ({ receipt, digest }) =>
    (await client.verifyInclusion(readFileSync(receipt), new Digest(digest))).proven.transaction_id,
  verify_extension: async ({ digest, trust }) =>
    (await client.verifyExtension(new Digest(digest), new Trust(readFileSync(trust)))).proven.digest,
  verify_file: async ({ file, trust, ...by }) =>
    (await client.verifyFile(fileOf(file), new Trust(readFileSync(trust)), by)).map((it) => it.proven.transaction_id),
})

const failure = (error) => ({ error: `${error.code ?? ''} ${error}` })

async function cancellable({ cancel_ms, ...step }) {
  const signal = cancel_ms === undefined ? undefined : AbortSignal.timeout(cancel_ms)
  return perform(step, signal).catch((error) => (signal?.aborted ? { error: 'cancelled' } : failure(error)))
}

async function prepareAll({ by, steps }) {
  const [key, signed] = [await readKeyFile(by), []]
  const client = ledger instanceof Shards ? await ledger.home(steps[0].asset) : ledger
  for (const step of steps) {
    const prepared = await client.prepareTransfer(await transfer(step), [key.publicKey])
    signed.push((await prepared.sign(key)).signed())
  }
  const reports = await client.sendAll(signed)
  return reports.map(({ id, status, reason }) => (status === 'committed' ? { ids: [id] } : { error: reason.code }))
}

async function perform({ do: name, kms, ...step }, signal) {
  if (name === 'together') return { results: await Promise.all(step.steps.map(cancellable)) }
  if (name === 'prepare_all') return { results: await prepareAll(step) }
  if (name === 'connect') {
    ledger = step.shards ? new Shards(JSON.parse(readFileSync(step.shards))) : new Client(step.urls)
    return {}
  }
  if (!step.by) return { value: await reads(await having(step.asset))[name](step) }
  if (step.id?.includes('/')) step.id = await ledger.resolveForChange(step.id)
  // Without a wait for the file, the steps of `together` begin at once.
  const key = SigningKey.fromText(readFileSync(step.by, 'utf8'))
  // A stand-in for a KMS: the library sees only these two members.
  const external = {
    publicKey: key.publicKey,
    sign: async (it) => (kms ? key.sign(it) : Promise.reject(new Error('the KMS is down'))),
  }
  const signer = kms === undefined ? key : external
  const ending = (it) => (signal ? it.withSignal(signal) : it)
  const cosigners = name === 'reverse' && step.cosigner ? [await readKeyFile(step.cosigner)] : []
  const local = ending(new Wallet(await having(step.id), signer, ...cosigners))
  const wallet = ledger instanceof Shards ? ending(new ShardedWallet(ledger, signer)) : local
  return writes(wallet, local)[name](await inShares(step))
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(canonical(await perform(parseExact(line)).catch(failure)))
}

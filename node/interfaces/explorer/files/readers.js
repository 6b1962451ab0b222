// The readers for whom an edit seals a field again.

import { client, inWords } from './ledger.js'

/** The path of a record's field in the transaction of a revision. */
export const pathIn = ({ revision }, path) => revision > 1 ? path.replace(/^data/, 'metadata.document') : path

async function grantsFor (id) {
  try {
    await client.currentHeight()
    return await client.attestations({ filter: `asset.grant.transaction = "${id}"`, revoked: false, allowPartial: true }).toArray()
  } catch (error) {
    if (!error.code) throw error
    throw new Error(`This validator cannot list the readers that grants have added, and an edit would drop them. Use another validator, or try later. ${inWords(error)}`)
  }
}

/**
 * The readers of each envelope of a revision. `kept` has those that it names and those that a kept one has added by a
 * grant, except for those whom the class has named and then removed. Anybody can state a grant, and only its reader can
 * check it, so the keys of other grants are `doubtful`.
 */
export async function keptReaders (revision, envelopes) {
  if (envelopes.size === 0) return new Map()
  const { class: { name }, class_version: version, revision_id: id } = revision
  const [statements, ...versions] = await Promise.all([grantsFor(id), client.class(name, { version }), client.class(name)])
  return new Map(Array.from(envelopes, ([path, { readers }]) => {
    const [former, current] = versions.map(({ definition }) => (definition.sealed ?? []).filter(({ field }) => `${field}.`.startsWith(`${path}.`)).flatMap((it) => it.readers ?? []))
    const stays = (key) => !former.includes(key) || current.includes(key)
    const grants = statements.filter(({ about, data }) => data?.grant?.field === pathIn(revision, path) && about.key && data.grant.reader === about.key && stays(about.key))
    const kept = new Set(readers.map((it) => it.reader).filter(stays))
    // The loop also visits the keys that it adds.
    for (const reader of kept) {
      for (const { about } of grants.filter(({ issuers }) => issuers.includes(reader))) kept.add(about.key)
    }
    return [path, { kept: [...kept], doubtful: grants.map(({ about }) => about.key).filter((key) => !kept.has(key)) }]
  }))
}

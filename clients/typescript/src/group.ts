import { InvalidAnswer } from './errors.js'
import { canonical, parseExact } from './json.js'
import type { PublicKey, Signer } from './keys.js'
import { Prepared } from './prepared.js'
import type { Signed } from './signed.js'
import { type Terms, withTerms } from './terms.js'
import { bodyOf, hashOf, type Transaction } from './transaction.js'

/** Transactions that are committed all or none. Its text is that of `cairn swap offer`. */
export class Group {
  readonly members: readonly Prepared[]
  readonly hash: string

  /** Reads the text of `toText`, verifies its signatures, and computes its hash anew. */
  constructor(text: string) {
    const members = parseExact(text)
    if (!Array.isArray(members)) throw new InvalidAnswer('a group is a JSON array of transactions')
    this.members = members.map((it) => new Prepared(canonical(it, 'written')))
    this.hash = checkGroup(members)
  }

  /** Makes a group of transactions without signatures. An earlier deadline of a member stays. */
  static bind(members: readonly Prepared[], chain: string, until: number): Group {
    const dated = members.map(({ fields, terms }) => {
      if ((terms.chain ?? chain) !== chain) throw new RangeError(`a member is for the chain ${terms.chain}`)
      return adding(fields, { chain, until: Math.min(until, terms.until ?? until) })
    })
    return new Group(canonical(numbered(dated, groupHash(dated)), 'written'))
  }

  /** The earliest deadline of a member. */
  get until(): number {
    return Math.min(...this.members.map((it) => Number(it.terms.until)))
  }

  /** Signs every input that names one of these keys. Read `Client.review` of another party's group first. */
  async sign(...signers: Signer[]): Promise<this> {
    for (const member of this.members) await member.sign(...signers)
    return this
  }

  /** Adds the signatures of another copy. */
  combine(other: Group): this {
    for (const [at, member] of other.members.entries()) this.members[at]?.combine(member)
    return this
  }

  missing(): PublicKey[] {
    return [...new Set(this.members.flatMap((it) => it.missing()))]
  }

  signed(): Signed[] {
    return this.members.map((it) => it.signed())
  }

  toText(): string {
    return `[\n${this.members.map((it) => it.toText()).join(',\n')}\n]\n`
  }
}

/** Checks that the members are one whole group, and returns its hash. */
export function checkGroup(members: readonly Transaction[]): string {
  const [hash, size] = [groupHash(members), members.length]
  const isBound = members.every(({ metadata }, index) => {
    const { group = null, chain, until } = metadata?.$cairn ?? {}
    return chain && until && canonical(group) === canonical({ hash, index, size })
  })
  if (isBound && size >= 2 && size <= 16) return hash
  throw new InvalidAnswer('a group must have exactly its 2 to 16 members, unchanged and in order', {
    code: 'GROUP_INCOMPLETE',
  })
}

function groupHash(members: readonly Transaction[]): string {
  return hashOf(
    numbered(members, null)
      .map((it) => hashOf(bodyOf(it)))
      .join(''),
  )
}

function numbered(members: readonly Transaction[], hash: string | null): Transaction[] {
  return members.map((it, index) => adding(it, { group: { hash, index, size: members.length } }))
}

function adding(member: Transaction, terms: Terms): Transaction {
  return { ...member, metadata: withTerms(member.metadata, terms) }
}

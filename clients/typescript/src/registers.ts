// The rules of a register in a class, and the terms that go with them. docs/reference/registers.md specifies both.
import type { Api } from './api.js'
import type { PublicKey } from './keys.js'

export const POWERS = ['freeze', 'reassign', 'withdraw'] as const

export type Power = (typeof POWERS)[number]

export interface Authority {
  keys: PublicKey[]
  /** How many of the keys must sign. The default is all. */
  threshold?: number
  may: Power[]
  /** The powers that an earlier version had. They never return, and the library lists them. */
  dropped?: Power[]
}

/** Who revises and deletes the records of a class, whoever owns them. One signature is enough. */
export interface Editors {
  keys?: PublicKey[]
  /** Makes each current issuer an editor. */
  issuers?: boolean
}

/** A later version keeps those that it leaves out, and `null` ends one. */
export interface RegisterRules {
  authority?: Authority | null
  decimals?: number | null
  records?: boolean | null
  one_share?: boolean | null
  custody?: boolean | null
  /** With it, an element of `unique` can be such as `bike.serial`, `plant+month` or `plate?`. */
  compare?: 'exact' | 'looks' | 'looks2' | 'compact' | null
  expires_field?: string | null
  conserved_field?: string | null
  /** It never ends. */
  editors?: Editors | null
  /** Who may receive its shares. The two rules below never change. */
  receivers?: 'anybody' | 'signing' | { attested: string } | null
  /** Makes its attestations admit keys as the `receivers` of other classes. */
  admits?: boolean | null
  /** The parts of a split have at most the amount that it retires. */
  conserved_amounts?: boolean | null
}

export type ClassReference = NonNullable<Api['Terms']['class']>

export interface RegisterTerms {
  register?: RegisterRules
  revision?: { number: number; class: ClassReference }
  claims?: number[]
  unchanged?: { record: string; revision: number }[]
  authority?: { act: Power; from: PublicKey[] }
  freeze?: { class: string; number: number; frozen: boolean }
  recall?: string
  custody?: { number: number; custodian: PublicKey; owned_in?: string }
  custody_class?: Pick<ClassReference, 'name' | 'version'>
  edit?: { from: PublicKey[] }
  accept?: { class: string; version: number; number: number }
  reverses?: string
  repays?: { payment: string; number: number; total: string; limit: string }
  admission?: number
}

/** Present from protocol 5 on. */
interface Powers {
  /** The version of its class that gives the powers over it. */
  accepted_version?: number
  acceptances?: number
  /** Who may revise the record now; null if its owner does. */
  editors?: PublicKey[] | null
}

/** What stops an asset or can happen to it, by the rules of its class. */
export interface Standing
  extends Required<Omit<Api['Standing'], 'class' | 'rules' | 'authority' | keyof Powers>>,
    Powers {
  class: ClassReference | null
  rules: RegisterRules
  /** Its present keys, and its powers over this asset. */
  authority: Authority | null
}

const REPEATED = ['records', 'compare', 'expires_field', 'conserved_field'] as const
const OTHERS = ['authority', 'decimals', 'one_share', 'custody', 'editors'] as const
export const RULES = [...REPEATED, ...OTHERS, 'receivers', 'admits', 'conserved_amounts'] as const

/** The term `register`, which repeats some rules of the class. */
export function repeatedRules(rules: RegisterRules): RegisterRules | undefined {
  const present = REPEATED.filter((it) => rules[it])
  return present.length > 0 ? Object.fromEntries(present.map((it) => [it, rules[it]])) : undefined
}

/** Whether an asset never leaves the shard that created it. */
export function staysAtHome({ records, custody, expires_field, receivers }: RegisterRules): boolean {
  return Boolean(records || custody || expires_field || (receivers && receivers !== 'anybody'))
}

/** Whether only the first shard creates its assets, because that one keeps all admissions. */
export function needsFirstShard({ admits, receivers }: RegisterRules): boolean {
  return Boolean(admits || Object(receivers).attested)
}

/** The paths of all fields that the elements of `unique` name. */
export function uniquePaths({ unique, compare }: { unique?: string[] } & RegisterRules): string[] {
  return (unique ?? []).flatMap((it) => (compare ? it.replace(/\?$/, '').split('+') : [it]))
}

/** A definition with the rules that it keeps of the version before, and without those that are off. */
export function withKeptRules<T extends RegisterRules>(definition: T, former: RegisterRules = {}): T {
  const next: RegisterRules = { ...definition }
  for (const name of RULES) {
    if (next[name] === undefined) Object.assign(next, { [name]: former[name] })
    if (([undefined, null, false, 0, 'anybody'] as unknown[]).includes(next[name])) delete next[name]
  }
  if (next.compare === 'looks' && former.compare === 'looks2') next.compare = 'looks2'
  if (former.authority) {
    const [{ may, dropped = [] }, own] = [former.authority, next.authority ?? { keys: [], may: [] as Power[] }]
    const lost = POWERS.filter((it) => dropped.includes(it) || (may.includes(it) && !own.may.includes(it)))
    next.authority = { ...own, dropped: lost.length > 0 ? lost : undefined }
  }
  return next as T
}

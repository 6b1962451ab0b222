// Proves by receipts that committed transactions have attached a file.
import type { Api } from './api.js'
import { cautionsOfAsset } from './cautions.js'
import type { Client } from './client.js'
import { hasCode, InvalidAnswer, Rejected, Transient } from './errors.js'
import { bareKey, type PublicKey } from './keys.js'
import { checkOptions, ownMembers } from './options.js'
import { creation } from './reads.js'
import type { Receipt, Trust } from './receipts.js'
import type { Signed } from './signed.js'
import { revocation } from './statements.js'

const RECEIPTS_MAX = 20

/** Which transactions count. By default all do, and anybody can attach any file. */
export interface AttachedBy {
  /** With a `signer`, its statements about the asset count too. */
  asset?: string
  signer?: PublicKey
  /** Also gives the receipts of assets that are not in force, with `warnings`. Otherwise they throw `NOT_IN_FORCE`. */
  allowStopped?: boolean
}

export async function verifyFile(
  client: Client,
  file: Api['AttachedFile'],
  trust: Trust,
  options: AttachedBy,
): Promise<Receipt[]> {
  checkOptions(options, ['asset', 'signer', 'allowStopped'])
  const { allowStopped = false, ...by } = ownMembers(options)
  if (!file.sha256) throw new TypeError('the file is a result of attachment(name, content)')
  if (!Object.values(by).every(Boolean)) throw new TypeError('asset or signer is undefined, so any would count')
  const [asset, signer] = [by.asset, by.signer && bareKey(by.signer)]
  const counts = (found: Signed) =>
    !found.erased &&
    found.terms.files?.some((it) => it.size === file.size && it.sha256 === file.sha256) &&
    (!asset || found.asset === asset || (signer && Object(found.terms.about).asset === asset)) &&
    (!signer || hasSigned(found, signer))
  await client.currentHeight()
  if (asset) await creation(client, asset)
  const receipts: Receipt[] = []
  for await (const { id } of client.transactions({ file: file.sha256 })) {
    const found = await client.transaction(id)
    if (!counts(found) || (await isRevoked(client, found, trust))) continue
    if (receipts.length === RECEIPTS_MAX) {
      if (allowStopped) break
      const cause = `more than ${RECEIPTS_MAX} transactions have the file, and not all were checked`
      throw new Rejected(`${cause}: name the asset or the signer`, { code: 'INCOMPLETE' })
    }
    receipts.push(await receiptOf(client, found, trust, allowStopped))
  }
  if (receipts.length > 0) return receipts
  throw new Rejected('this file was changed, revoked, or never attached for this asset and signer', {
    code: 'NOT_FOUND',
  })
}

/** The use of an allowance is signed by its spender, and not by the owner. */
function hasSigned(found: Signed, key: PublicKey): boolean {
  const { allowance } = Object(found.terms)
  return allowance ? allowance.spender === key : Boolean(found.signerFor(key))
}

async function receiptOf(client: Client, found: Signed, trust: Trust, allowStopped: boolean): Promise<Receipt> {
  const receipt = await client.verify(found.id, trust)
  const warnings: string[] = []
  for (const asset of [found.asset, Object(found.terms.about).asset].filter(Boolean)) {
    const cautions = await cautionsOfAsset(client, asset).catch((error) => {
      if (!allowStopped || (!hasCode(error, 'PRUNED') && !(error instanceof Transient))) throw error
      return [`it is unknown whether asset ${asset} is still valid: ${error.message}`]
    })
    warnings.push(...cautions)
  }
  if (warnings.length === 0) return receipt
  if (allowStopped) return { ...receipt, warnings }
  // Anybody can attach a withdrawn certificate to a new asset, so one that is in force is not enough.
  const message = `the file is attached, but ${warnings.join('; ')}: allowStopped gives the receipts all the same`
  throw new Rejected(message, { code: 'NOT_IN_FORCE' })
}

async function isRevoked(client: Client, found: Signed, trust: Trust): Promise<boolean> {
  const id = found.terms.about && (await revocation(client, found.id))
  if (!id) return false
  if ((await client.transaction(id)).asset !== found.id) throw new InvalidAnswer(`${id} does not revoke ${found.id}`)
  await client.verify(id, trust)
  return true
}

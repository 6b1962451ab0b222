// Amounts as people read them. In calls, answers and transactions an amount is always a whole number of shares.

const PLACES_MAX = 18
const SHARES_MAX = 2n ** 64n - 1n

/** The scale of a class: with 2 places, one share is written `0.01`. */
export class Decimals {
  constructor(readonly places: number) {
    if (!Number.isInteger(places) || places < 0 || places > PLACES_MAX)
      throw new RangeError(`an asset has 0 to ${PLACES_MAX} decimal places, not ${places}`)
  }

  /** The number of shares that a text such as `12.5` means. It throws for one that would have to be rounded. */
  shares(text: string): bigint {
    if (typeof text !== 'string')
      throw new TypeError("a decimal amount must be a string, such as '12.5', because a number may be rounded already")
    const [, whole = '', written = ''] = /^(\d*)(?:\.(\d*))?$/.exec(text) ?? []
    if (!whole && !written) throw new RangeError('an amount is digits, with a point before its decimal places')
    if (/[1-9]/.test(written.slice(this.places)))
      throw new RangeError(`the asset has ${this.places} decimal places, and an amount is never rounded`)
    const shares = BigInt(whole + written.slice(0, this.places).padEnd(this.places, '0'))
    if (shares > SHARES_MAX) throw new RangeError('the amount is too large')
    return shares
  }

  /** A number of shares with all decimal places, such as `12.500`. It may be negative. */
  text(shares: bigint): string {
    if (typeof shares !== 'bigint') throw new TypeError('an amount must be a bigint, such as 25n')
    if (shares < 0n) return `-${this.text(-shares)}`
    const digits = String(shares).padStart(this.places + 1, '0')
    return this.places === 0 ? digits : `${digits.slice(0, -this.places)}.${digits.slice(-this.places)}`
  }
}

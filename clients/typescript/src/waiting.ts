// Waits that an AbortSignal ends.

/** The time that a validator has for a second opinion, before the next one is asked too. */
export const HEDGE_AFTER_MS = 2000

export function abortable<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  if (!signal) return promise
  // A derived signal keeps the listeners of many calls off the caller's one.
  const own = either(signal)
  return new Promise((resolve, reject) => {
    const abort = () => reject(own.reason)
    if (own.aborted) abort()
    own.addEventListener('abort', abort)
    promise.then(resolve, reject).finally(() => own.removeEventListener('abort', abort))
  })
}

/** The value of the promise, or `undefined` after `ms`. */
export function within<T>(ms: number, promise: Promise<T>, signal?: AbortSignal): Promise<T | undefined> {
  let timer: ReturnType<typeof setTimeout>
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, ms, undefined)
  })
  return abortable(Promise.race([promise, timeout]), signal).finally(() => clearTimeout(timer))
}

export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  await within(ms, new Promise(() => {}), signal)
}

export function either(...signals: (AbortSignal | undefined)[]): AbortSignal {
  return AbortSignal.any(signals.filter((it) => it !== undefined))
}

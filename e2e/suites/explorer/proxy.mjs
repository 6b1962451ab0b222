// A reverse proxy that ends TLS and removes a prefix. It reports neither to the validator.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import { createServer } from 'node:https'

export const PREFIX = '/apps/ledger'

/**
 * Starts it in front of `target`. `posted` has the bodies of all POST requests. `faults` has the statuses that
 * replace the next answers to them, after the validator has acted; 0 cuts the answer off.
 */
export async function startProxy (target) {
  const line = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout - -out -'
  const pem = execFileSync('openssl', line.split(' '), { stdio: 'pipe' })
  const [posted, faults] = [[], []]
  const server = createServer({ key: pem, cert: pem }, async (asked, answer) => {
    if (!asked.url.startsWith(`${PREFIX}/`)) return answer.writeHead(404).end()
    const body = Buffer.concat(await asked.toArray())
    const { method, headers: { host: _, ...headers } } = asked
    if (method === 'POST') posted.push(body.toString())
    const fault = method === 'POST' ? faults.shift() : undefined
    request(target + asked.url.slice(PREFIX.length), { method, headers, agent: false }, (reply) => {
      if (fault === undefined) return reply.pipe(answer.writeHead(reply.statusCode, reply.headers))
      reply.resume()
      if (fault) answer.writeHead(fault).end('The proxy has no answer.')
      else answer.writeHead(200).write('{', () => answer.destroy())
    }).on('error', () => answer.destroy()).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const stop = () => { server.close(); server.closeAllConnections() }
  return { url: `https://127.0.0.1:${server.address().port}${PREFIX}`, posted, faults, stop }
}

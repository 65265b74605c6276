// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// What the clients written in JavaScript share: the environment, and the lines that they
// print. See doc.go of the package.

import { readFileSync } from 'node:fs'

const env = process.env
export const [mode, bootstrap, topic] = process.argv.slice(2)
export const nodes = (env.NODES ?? '1,2,3').split(',').map(Number)
export const tieredTopic = env.TIERED_TOPIC
export const tls = env.SECURITY_PROTOCOL?.endsWith('SSL') ? { ca: [readFileSync(env.CA_FILE, 'utf8')] } : undefined
export const sasl = env.SECURITY_PROTOCOL?.startsWith('SASL')
  ? { username: env.SASL_USERNAME, password: env.SASL_PASSWORD }
  : undefined

let failed = false

export function report (what, result) {
  console.log(JSON.stringify({ call: what, result: String(result) }))
}

export function check (what, got, want) {
  if (String(got) !== String(want)) {
    throw new RangeError(`${what}: got ${got}, want ${want}`)
  }
  report(what, got)
}

/** Runs one call, and reports its error if it has one. */
export async function call (what, f) {
  try {
    return await within(180_000, f())
  } catch (e) {
    fail(what, e)
  }
}

export function fail (what, e) {
  console.error(e)
  console.log(JSON.stringify({ call: what, error: e instanceof RangeError ? e.message : e.type ?? e.code ?? e.name }))
  failed = true
}

/** Sends numbers for the mode "traffic", for ever. */
export async function sendNumbers (send) {
  for (let i = 0; ; i++) {
    try {
      await send(String(i))
      report('produce', i)
    } catch (e) {
      fail('produce', e)
    }
    await new Promise(resolve => setTimeout(resolve, 50))
  }
}

/** Ends a promise that is not settled in time with an error. */
export function within (milliseconds, promise) {
  let timer
  const late = new Promise((resolve, reject) => { timer = setTimeout(() => reject(new RangeError('timeout')), milliseconds) })
  return Promise.race([promise, late]).finally(() => clearTimeout(timer))
}

export const numbers = (text, count) => Array.from({ length: count }, (_, i) => text + i).sort()

/** Ends the program; exit code 0 if all calls succeeded. */
export function end () {
  process.exit(failed ? 1 : 0)
}

// Sends one request with Node's fetch. test_native_clients.py describes the arguments.
import { readFileSync } from "node:fs";

function bodyFrom(source) {
  if (source === "-") return process.stdin;
  return source ? readFileSync(source) : undefined;
}

const [method, url, source, ...lines] = process.argv.slice(2);
const headers = Object.fromEntries(lines.map((line) => line.split(": ")));
if (process.env.ACCOUNT) headers.Authorization = "Basic " + btoa(process.env.ACCOUNT);

const response = await fetch(url, { method, headers, body: bodyFrom(source), duplex: "half" });

console.error(response.status, response.headers.get("ETag") ?? "");
process.stdout.write(Buffer.from(await response.arrayBuffer()));

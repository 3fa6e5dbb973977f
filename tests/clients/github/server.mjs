// A stateful local GitHub for tests. It checks every request and response against GitHub's schemas.
//
//   node server.mjs --schemas DIR --socket PATH --origin BARE_REPO
//
// `gh` uses the Unix socket. Tests use the loopback port, which is the only line of output, to act
// as other users and to call `POST /control`. The server exits on SIGTERM or when stdin closes.
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { parseArgs } from "node:util";
import { Api } from "./api.mjs";
import { SITE } from "./state.mjs";

const STRING = { type: "string" };
const { values } = parseArgs({ options: { schemas: STRING, socket: STRING, origin: STRING } });
if (!values.schemas || !values.socket || !values.origin) {
  console.error("usage: node server.mjs --schemas DIR --socket PATH --origin BARE_REPO");
  process.exit(2);
}
const api = new Api(values);

async function serve(request, response, isSocket) {
  const origin = isSocket ? SITE : `http://127.0.0.1:${request.socket.localPort}`;
  const { status = 200, headers, body, chunks } = api.respond({
    method: request.method,
    url: new URL(origin + request.url),
    headers: request.headers,
    text: await text(request),
    isSocket,
  });
  if (chunks) {
    response.writeHead(status, { "content-type": "text/plain" });
    await pipeline(chunks, response);
    return;
  }
  const json = JSON.stringify(body) ?? "";
  response.writeHead(status, {
    "content-type": "application/json; charset=utf-8",
    "content-length": Buffer.byteLength(json),
    ...headers,
  });
  response.end(json);
}

async function listen(isSocket, ...address) {
  // A client may disconnect at any time, for example in the middle of a long log.
  const server = createServer((request, response) => {
    serve(request, response, isSocket).catch(() => response.destroy());
  });
  // An idle timeout would race with a test that reuses its connection.
  server.keepAliveTimeout = 0;
  await once(server.listen(...address), "listening");
  return server;
}

function exit() {
  rmSync(values.socket, { force: true });
  process.exit(0);
}

await listen(true, values.socket);
const loopback = await listen(false, 0, "127.0.0.1");
process.on("SIGTERM", exit);
process.stdin.on("end", exit).resume();
console.log(String(loopback.address().port));

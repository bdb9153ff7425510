// Node.js loads this before a client of a scenario. It does not know the kind of socket that is the client's standard output,
// and puts a bare `Writable` in its place, which discards all text. This writes the text at once, so that its time is right.
const { writeSync } = require("fs");
const { Writable } = require("stream");

if (process.stdout.constructor === Writable) {
  process.stdout._write = (bytes, _encoding, done) => {
    writeSync(1, bytes);
    done();
  };
}

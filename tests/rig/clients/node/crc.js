'use strict';
const { crc32 } = require('node:zlib');

module.exports = (...buffers) => buffers.reduce((sum, buffer) => crc32(buffer, sum), 0);

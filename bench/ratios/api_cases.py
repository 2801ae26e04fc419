"""The calls that apis.py measures. Each line is an expression in which `i` is the number of the call."""

# A case gets the declarations whose names it uses, directly or through other declarations. Names of large data start with `big`.
DATA = {
    "line": "'The quick brown fox jumps over the lazy dog, again and again.'",
    "accents": r"'Gr\u00fc\u00dfe aus K\u00f6ln, \u6771\u4eac und \u{1f30d}'",
    "row": "{ id: 7, name: 'Ada', tags: ['a', 'b'], address: { city: 'Paris', zip: 75001 }, score: 1.5 }",
    "twin": "JSON.parse(JSON.stringify(row))",
    "bytes": "Buffer.from(line)",
    "line64": "bytes.toString('base64')",
    "lineHex": "bytes.toString('hex')",
    "scratch": "Buffer.alloc(256)",
    "bigRows": "Array.from({ length: 1000 }, (_, id) => ({ id, name: 'user ' + id * 7919 % 1009, tags: ['a', 'b'], score: id / 8 }))",
    "bigText": "JSON.stringify(bigRows)",
    "bigTwin": "JSON.parse(bigText)",
    "bigAccents": "Array(2000).fill(accents).join()",
    "bigBytes": "Buffer.from(bigText)",
    "bigUtf8": "Buffer.from(bigAccents)",
    "big64": "bigBytes.toString('base64')",
    "big64url": "bigUtf8.toString('base64url')",
    "bigHex": "bigBytes.toString('hex')",
    "bigGzip": "require('zlib').gzipSync(bigText)",
}

# These declarations count towards the cold time.
SETUP = {
    **{name: f"require('node:{name}')" for name in ("assert", "events", "fs", "path", "querystring", "stream", "util", "zlib")},
    "nodeCrypto": "require('node:crypto')",
    "day": "(n) => new Date(1.7e12 + n * 864e5)",
    "encoder": "new TextEncoder()",
    "decoder": "new TextDecoder()",
    "money": "new Intl.NumberFormat('en-US', { style: 'currency', currency: 'USD' })",
    "calendar": "new Intl.DateTimeFormat('de', { dateStyle: 'long', timeZone: 'Europe/Berlin' })",
    "collator": "new Intl.Collator('de', { numeric: true })",
    "hmacKey": "await crypto.subtle.importKey('raw', bytes, { name: 'HMAC', hash: 'SHA-256' }, false, ['sign'])",
    "aesKey": "await crypto.subtle.importKey('raw', new Uint8Array(32), 'AES-GCM', false, ['encrypt'])",
    "emitter": "new events().on('tick', () => {})",
    "target": "new EventTarget(); target.addEventListener('tick', () => {})",
    "file": "'data.txt'; fs.writeFileSync(file, line)",
    "db": "new (require('node:sqlite').DatabaseSync)(':memory:'); db.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, name, score)')",
    "insert": "db.prepare('INSERT INTO t (name, score) VALUES (?, ?)')",
    "bigTable": "db; for (const { name, score } of bigRows) insert.run(name, score)",
}

CASES = {
    "locale": """
        (i * 1234.5).toLocaleString()
        (i * 1234.5).toLocaleString('en-US')
        (i * 1234.5).toLocaleString('en-US', { style: 'currency', currency: 'USD' })
        (i / 7).toLocaleString(undefined, { maximumFractionDigits: 2 })
        day(i).toLocaleDateString()
        day(i).toLocaleString('de-DE')
        day(i).toLocaleDateString('en-US', { month: 'short', day: 'numeric' })
        day(i).toLocaleTimeString('en-GB', { timeZone: 'Asia/Tokyo' })
        ('n' + i).localeCompare('n50')
        (accents + i).localeCompare(accents, 'de')
        ('n' + i).localeCompare('n50', undefined, { numeric: true })
        (accents + i).normalize('NFD').toUpperCase()
    """,
    "intl": """
        money.format(i * 1.5)
        calendar.format(day(i))
        calendar.formatToParts(day(i))
        collator.compare('n' + i, 'n50')
        new Intl.NumberFormat('en-US', { notation: 'compact' }).format(i * 999)
        new Intl.DateTimeFormat('en-US', { month: 'long' }).format(day(i))
        new Intl.RelativeTimeFormat('en').format(-i, 'day')
        new Intl.ListFormat('en').format(row.tags)
        new Intl.PluralRules('en').select(i)
        [...new Intl.Segmenter().segment(accents)].length
    """,
    "language": """
        day(i).toISOString()
        day(i).toString()
        new Date(2024, i % 12, 3).getDay()
        Date.parse('2024-03-01T10:00:0' + i % 10)
        Date.now() > 0
        Math.random() < 1
        (i / 7).toFixed(2)
        decodeURIComponent(encodeURIComponent(accents + i))
        new Error('failed').stack.length > 0
        new Uint8Array(1024).length
        JSON.stringify(JSON.parse(bigText))
    """,
    "text": """
        new TextEncoder().encode(line)
        encoder.encode(bigText)
        encoder.encode(bigAccents)
        encoder.encodeInto(accents, scratch)
        new TextDecoder().decode(bytes)
        decoder.decode(bytes, { stream: true })
        decoder.decode(bigBytes)
        decoder.decode(bigUtf8)
        btoa(line)
        btoa(bigText)
        atob(line64)
        atob(big64)
    """,
    "buffer": """
        Buffer.from(line)
        Buffer.from(line + accents).toString('base64')
        Buffer.from(line64, 'base64').toString()
        Buffer.from(lineHex, 'hex')
        Buffer.from([1, 2, i])
        Buffer.from(bytes)
        Buffer.from(bigText)
        Buffer.from(bigAccents)
        Buffer.from(bigText, 'latin1')
        Buffer.from(bigAccents, 'utf16le')
        Buffer.from(big64, 'base64')
        Buffer.from(big64url, 'base64url')
        Buffer.from(bigHex, 'hex')
        bytes.toString()
        bytes.toString('hex')
        bytes.toString('base64url')
        bigUtf8.toString()
        bigBytes.toString('base64')
        bigBytes.toString('hex')
        bigBytes.toString('ascii')
        bigBytes.toString('utf16le')
        Buffer.byteLength(accents)
        Buffer.alloc(32)
        Buffer.concat([bytes, bytes])
        bytes.subarray(4, 9).equals(bytes)
        bytes.compare(scratch)
        bytes.copy(scratch, 8, 4, 40)
        bytes.indexOf('lazy')
        bigBytes.indexOf('"id":999')
        scratch.write(line, 3)
        scratch.writeUInt32BE(i, 4) + scratch.readUInt32LE(4)
    """,
    "url": """
        new URL('https://example.com/api/items/' + i + '?sort=name#top').pathname
        new URL('/a?page=' + i, 'https://example.com').searchParams.get('page')
        URL.canParse('https://example.com/' + i)
        ((url) => (url.searchParams.set('q', 'a b'), url.searchParams.append('n', i), url.href))(new URL('https://example.com/'))
        Object.fromEntries(new URLSearchParams('q=caf%C3%A9+au+lait&sort=name&page=' + i))
        new URLSearchParams({ q: accents, sort: 'name', page: i }).toString()
        querystring.parse('q=caf%C3%A9+au+lait&sort=name&page=' + i)
        querystring.stringify({ q: accents, page: i })
        path.join('/a/b', '../c', i + '.txt')
        path.parse(path.resolve('/a', 'b', i + '.txt'))
    """,
    "crypto": """
        nodeCrypto.createHash('sha256').update(line + i).digest('hex')
        nodeCrypto.createHash('md5').update(bytes).digest()
        nodeCrypto.createHmac('sha256', 'secret').update(line + i).digest('base64')
        nodeCrypto.hash('sha1', line + i)
        nodeCrypto.hash('md5', bigBytes)
        nodeCrypto.hash('sha1', bigBytes)
        nodeCrypto.hash('sha256', bigText)
        nodeCrypto.hash('sha512', bigBytes)
        nodeCrypto.pbkdf2Sync(line, 'salt', 100, 32, 'sha256')
        nodeCrypto.createCipheriv('aes-256-cbc', scratch.subarray(0, 32), scratch.subarray(0, 16)).update(bytes)
        nodeCrypto.randomBytes(16).toString('hex').length
        nodeCrypto.randomInt(100) < 100
        crypto.randomUUID().length
        crypto.getRandomValues(new Uint8Array(16)).length
        await crypto.subtle.digest('SHA-256', bytes)
        await crypto.subtle.sign('HMAC', hmacKey, bytes)
        await crypto.subtle.encrypt({ name: 'AES-GCM', iv: new Uint8Array(12) }, aesKey, bigBytes)
    """,
    "compression": """
        zlib.inflateSync(zlib.deflateSync(line))
        zlib.gzipSync(bigText).subarray(-8)
        zlib.gunzipSync(bigGzip)
        zlib.crc32(bigBytes)
        zlib.brotliDecompressSync(zlib.brotliCompressSync(bigText.slice(0, 2000)))
        zlib.zstdDecompressSync(zlib.zstdCompressSync(bigText))
        (await new Response(new Blob([bigText]).stream().pipeThrough(new CompressionStream('gzip'))).bytes()).slice(-8)
    """,
    "values": """
        structuredClone(row)
        structuredClone(bigRows)
        util.format('%s has %d items', 'cart', i)
        util.inspect(row)
        util.isDeepStrictEqual(bigRows, bigTwin)
        assert.deepStrictEqual(row, twin)
        assert.strictEqual(i, i)
        assert.throws(() => JSON.parse('{'), SyntaxError)
        console.log('item', i)
        console.log(row)
        console.table(bigRows.slice(0, 50))
    """,
    "events": """
        emitter.emit('tick', i)
        new events().once('tick', () => {}).emit('tick')
        target.dispatchEvent(new Event('tick'))
        new AbortController().abort()
        performance.now() > 0
        process.hrtime.bigint() > 0n
        clearTimeout(setTimeout(() => {}, 100))
        await new Promise((resolve) => setImmediate(resolve))
        await new Promise((resolve) => queueMicrotask(resolve))
        await new Promise((resolve) => process.nextTick(resolve))
    """,
    "streams": """
        await stream.Readable.from(bigRows).pipe(new stream.PassThrough({ objectMode: true })).toArray()
        await Array.fromAsync(ReadableStream.from(bigRows).pipeThrough(new TransformStream()))
        await new Blob([line, accents]).text()
        await Response.json(row).json()
        await new Response(bigText).text()
        new Headers({ 'Content-Type': 'text/plain', Accept: '*/*' }).get('content-type')
        new Request('https://example.com/' + i, { method: 'POST', body: line }).url
    """,
    "files": """
        fs.writeFileSync(file, line + i)
        fs.appendFileSync(file, line)
        fs.readFileSync(file, 'utf8')
        fs.statSync(file).size
        fs.existsSync('missing')
        await fs.promises.readFile(file)
        (fs.writeFileSync(file, bigText), fs.readFileSync(file, 'utf8'))
    """,
    "sqlite": """
        insert.run('name', i).changes
        db.prepare('SELECT ? + 1 AS n').get(i)
        bigTable.prepare('SELECT * FROM t').all()
        bigTable.prepare('SELECT id % 10, avg(score) FROM t GROUP BY 1').all()
    """,
}

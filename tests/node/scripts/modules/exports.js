// Every name that release 0.2.0 exported is still there. A key is a module, followed by a path of properties.
// The private stream methods of its HTTP classes are left out, because Node does not have them.
const RELEASED = {
  "_http_agent": "Agent globalAgent",
  "_http_agent#Agent#prototype": "createConnection getName destroy",
  "_http_client": "ClientRequest",
  "_http_client#ClientRequest#prototype": "setTimeout setNoDelay setSocketKeepAlive abort",
  "_http_common": "_checkInvalidHeaderChar _checkIsHttpToken CRLF methods chunkExpression continueExpression",
  "_http_incoming": "IncomingMessage",
  "_http_incoming#IncomingMessage#prototype": "setTimeout _read _destroy",
  "_http_outgoing": "OutgoingMessage validateHeaderName validateHeaderValue",
  "_http_outgoing#OutgoingMessage#prototype": `
    setHeader setHeaders appendHeader getHeader getHeaderNames getRawHeaderNames getHeaders hasHeader removeHeader
    flushHeaders addTrailers write
  `,
  "_http_server": "STATUS_CODES Server ServerResponse",
  "_stream_duplex": "fromWeb toWeb from",
  "_stream_readable": "ReadableState _fromList from fromWeb toWeb wrap",
  "_stream_readable#ReadableState#prototype": `
    objectMode ended endEmitted reading constructed sync needReadable emittedReadable readableListening
    resumeScheduled errorEmitted emitClose autoDestroy destroyed closed closeEmitted multiAwaitDrain readingMore
    dataEmitted errored defaultEncoding decoder encoding flowing pipesCount paused
  `,
  "_stream_wrap": "JSStreamSocket",
  "_stream_writable": "WritableState fromWeb toWeb",
  "_stream_writable#WritableState#prototype": `
    objectMode finalCalled needDrain ending ended finished destroyed decodeStrings writing sync bufferProcessing
    constructed prefinished errorEmitted emitClose autoDestroy closed closeEmitted allBuffers allNoop errored
    writable defaultEncoding writecb afterWriteTickInfo buffered getBuffer bufferedRequestCount
  `,
  "_tls_common": "SecureContext createSecureContext translatePeerCertificate",
  "_tls_wrap": "Server TLSSocket connect createServer",
  "assert": `
    fail AssertionError ok equal notEqual deepEqual notDeepEqual deepStrictEqual notDeepStrictEqual strictEqual
    notStrictEqual throws rejects doesNotThrow doesNotReject ifError match doesNotMatch strict
  `,
  "assert#AssertionError#prototype": "toString",
  "assert#ok": `
    fail AssertionError ok equal notEqual deepEqual notDeepEqual deepStrictEqual notDeepStrictEqual strictEqual
    notStrictEqual throws rejects doesNotThrow doesNotReject ifError match doesNotMatch strict
  `,
  "assert#strict": `
    fail AssertionError ok equal notEqual deepEqual notDeepEqual deepStrictEqual notDeepStrictEqual strictEqual
    notStrictEqual throws rejects doesNotThrow doesNotReject ifError match doesNotMatch strict
  `,
  "assert/strict": `
    fail AssertionError ok equal notEqual deepEqual notDeepEqual deepStrictEqual notDeepStrictEqual strictEqual
    notStrictEqual throws rejects doesNotThrow doesNotReject ifError match doesNotMatch strict
  `,
  "async_hooks": `
    AsyncLocalStorage AsyncResource asyncWrapProviders createHook executionAsyncId executionAsyncResource
    triggerAsyncId
  `,
  "async_hooks#AsyncLocalStorage": "bind snapshot",
  "async_hooks#AsyncLocalStorage#prototype": "run exit enterWith disable getStore",
  "async_hooks#AsyncResource": "bind",
  "async_hooks#AsyncResource#prototype": "runInAsyncScope bind emitDestroy asyncId triggerAsyncId",
  "buffer": `
    Buffer SlowBuffer transcode isUtf8 isAscii kMaxLength kStringMaxLength btoa atob constants INSPECT_MAX_BYTES
    Blob File resolveObjectURL
  `,
  "buffer#Buffer": `
    poolSize from copyBytesFrom of alloc allocUnsafe allocUnsafeSlow isBuffer compare isEncoding concat byteLength
  `,
  "buffer#Buffer#prototype": `
    copy toString equals compare indexOf lastIndexOf includes fill write toJSON subarray slice swap16 swap32
    swap64 inspect utf8Slice utf8Write latin1Slice latin1Write asciiSlice asciiWrite hexSlice hexWrite base64Slice
    base64Write base64urlSlice base64urlWrite ucs2Slice ucs2Write readUInt8 readInt8 writeUInt8 writeInt8
    readUInt16LE readInt16LE writeUInt16LE writeInt16LE readUInt32LE readInt32LE writeUInt32LE writeInt32LE
    readUIntLE readIntLE writeUIntLE writeIntLE readBigUInt64LE readBigInt64LE writeBigUInt64LE writeBigInt64LE
    readFloatLE readDoubleLE writeFloatLE writeDoubleLE readUInt16BE readInt16BE writeUInt16BE writeInt16BE
    readUInt32BE readInt32BE writeUInt32BE writeInt32BE readUIntBE readIntBE writeUIntBE writeIntBE
    readBigUInt64BE readBigInt64BE writeBigUInt64BE writeBigInt64BE readFloatBE readDoubleBE writeFloatBE
    writeDoubleBE readUint8 writeUint8 readUint16LE writeUint16LE readUint32LE writeUint32LE readUintLE
    writeUintLE readBigUint64LE writeBigUint64LE readUint16BE writeUint16BE readUint32BE writeUint32BE readUintBE
    writeUintBE readBigUint64BE writeBigUint64BE toLocaleString parent offset
  `,
  "buffer#constants": "MAX_LENGTH MAX_STRING_LENGTH",
  "buffer#Blob#prototype": "size type slice stream text arrayBuffer bytes",
  "buffer#File#prototype": "lastModified",
  "child_process": "ChildProcess _forkChild exec execFile execFileSync execSync fork spawn spawnSync",
  "cluster": `
    _events _eventsCount _maxListeners isWorker isMaster isPrimary workers settings SCHED_NONE SCHED_RR
    schedulingPolicy setupPrimary setupMaster disconnect Worker fork
  `,
  "console": `
    log debug info warn error trace dir dirxml table assert count countReset group groupCollapsed groupEnd time
    timeLog timeEnd clear profile profileEnd timeStamp Console
  `,
  "console#Console#prototype": `
    log warn trace dir assert count countReset group groupEnd time timeLog timeEnd table dirxml info debug error
    groupCollapsed
  `,
  "constants": `
    RTLD_LAZY RTLD_NOW RTLD_GLOBAL RTLD_LOCAL RTLD_DEEPBIND E2BIG EACCES EADDRINUSE EADDRNOTAVAIL EAFNOSUPPORT
    EAGAIN EALREADY EBADF EBADMSG EBUSY ECANCELED ECHILD ECONNABORTED ECONNREFUSED ECONNRESET EDEADLK EDESTADDRREQ
    EDOM EDQUOT EEXIST EFAULT EFBIG EHOSTUNREACH EIDRM EILSEQ EINPROGRESS EINTR EINVAL EIO EISCONN EISDIR ELOOP
    EMFILE EMLINK EMSGSIZE EMULTIHOP ENAMETOOLONG ENETDOWN ENETRESET ENETUNREACH ENFILE ENOBUFS ENODATA ENODEV
    ENOENT ENOEXEC ENOLCK ENOLINK ENOMEM ENOMSG ENOPROTOOPT ENOSPC ENOSR ENOSTR ENOSYS ENOTCONN ENOTDIR ENOTEMPTY
    ENOTSOCK ENOTSUP ENOTTY ENXIO EOPNOTSUPP EOVERFLOW EPERM EPIPE EPROTO EPROTONOSUPPORT EPROTOTYPE ERANGE EROFS
    ESPIPE ESRCH ESTALE ETIME ETIMEDOUT ETXTBSY EWOULDBLOCK EXDEV PRIORITY_LOW PRIORITY_BELOW_NORMAL
    PRIORITY_NORMAL PRIORITY_ABOVE_NORMAL PRIORITY_HIGH PRIORITY_HIGHEST SIGHUP SIGINT SIGQUIT SIGILL SIGTRAP
    SIGABRT SIGIOT SIGBUS SIGFPE SIGKILL SIGUSR1 SIGSEGV SIGUSR2 SIGPIPE SIGALRM SIGTERM SIGCHLD SIGSTKFLT SIGCONT
    SIGSTOP SIGTSTP SIGTTIN SIGTTOU SIGURG SIGXCPU SIGXFSZ SIGVTALRM SIGPROF SIGWINCH SIGIO SIGPOLL SIGPWR SIGSYS
    UV_FS_SYMLINK_DIR UV_FS_SYMLINK_JUNCTION O_RDONLY O_WRONLY O_RDWR UV_DIRENT_UNKNOWN UV_DIRENT_FILE
    UV_DIRENT_DIR UV_DIRENT_LINK UV_DIRENT_FIFO UV_DIRENT_SOCKET UV_DIRENT_CHAR UV_DIRENT_BLOCK
    EXTENSIONLESS_FORMAT_JAVASCRIPT EXTENSIONLESS_FORMAT_WASM S_IFMT S_IFREG S_IFDIR S_IFCHR S_IFBLK S_IFIFO
    S_IFLNK S_IFSOCK O_CREAT O_EXCL UV_FS_O_FILEMAP O_NOCTTY O_TRUNC O_APPEND O_DIRECTORY O_NOATIME O_NOFOLLOW
    O_SYNC O_DSYNC O_DIRECT O_NONBLOCK S_IRWXU S_IRUSR S_IWUSR S_IXUSR S_IRWXG S_IRGRP S_IWGRP S_IXGRP S_IRWXO
    S_IROTH S_IWOTH S_IXOTH F_OK R_OK W_OK X_OK UV_FS_COPYFILE_EXCL COPYFILE_EXCL UV_FS_COPYFILE_FICLONE
    COPYFILE_FICLONE UV_FS_COPYFILE_FICLONE_FORCE COPYFILE_FICLONE_FORCE RSA_PKCS1_PADDING RSA_NO_PADDING
    RSA_PKCS1_OAEP_PADDING RSA_PKCS1_PSS_PADDING RSA_PSS_SALTLEN_DIGEST RSA_PSS_SALTLEN_MAX_SIGN
    RSA_PSS_SALTLEN_AUTO
  `,
  "crypto": `
    createDiffieHellman createDiffieHellmanGroup getDiffieHellman generatePrime generatePrimeSync checkPrime
    checkPrimeSync privateEncrypt publicDecrypt DiffieHellman DiffieHellmanGroup Certificate X509Certificate
    setEngine createCipheriv createDecipheriv createECDH createHash createHmac createPrivateKey createPublicKey
    createSecretKey createSign createVerify getCipherInfo getCiphers getCurves getFips getHashes setFips hash hkdf
    hkdfSync pbkdf2 pbkdf2Sync randomBytes randomFill randomFillSync randomInt randomUUID scrypt scryptSync
    timingSafeEqual diffieHellman generateKey generateKeyPair generateKeyPairSync generateKeySync privateDecrypt
    publicEncrypt sign verify Cipheriv Decipheriv ECDH Hash Hmac KeyObject Sign Verify constants secureHeapUsed
    webcrypto subtle getRandomValues
  `,
  "crypto#Cipheriv#prototype": "getAuthTag",
  "crypto#Decipheriv#prototype": "setAuthTag",
  "crypto#ECDH#prototype": "generateKeys computeSecret getPrivateKey getPublicKey setPrivateKey",
  "crypto#Hash#prototype": "copy",
  "crypto#KeyObject": "from",
  "crypto#KeyObject#prototype": "type equals",
  "crypto#Sign#prototype": "sign",
  "crypto#Verify#prototype": "verify",
  "crypto#constants": `
    RSA_PKCS1_PADDING RSA_NO_PADDING RSA_PKCS1_OAEP_PADDING RSA_PKCS1_PSS_PADDING RSA_PSS_SALTLEN_DIGEST
    RSA_PSS_SALTLEN_MAX_SIGN RSA_PSS_SALTLEN_AUTO
  `,
  "dgram": "Socket createSocket",
  "diagnostics_channel": "channel hasSubscribers subscribe tracingChannel unsubscribe Channel",
  "diagnostics_channel#Channel#prototype": `
    subscribe unsubscribe bindStore unbindStore hasSubscribers publish runStores
  `,
  "dns": `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers NODATA FORMERR SERVFAIL NOTFOUND NOTIMP REFUSED
    BADQUERY BADNAME BADFAMILY BADRESP CONNREFUSED TIMEOUT EOF FILE NOMEM DESTRUCTION BADSTR BADFLAGS NONAME
    BADHINTS NOTINITIALIZED LOADIPHLPAPI ADDRGETNETWORKPARAMS CANCELLED ADDRCONFIG ALL V4MAPPED promises lookup
    getServers getDefaultResultOrder setDefaultResultOrder Resolver
  `,
  "dns#promises": `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers NODATA FORMERR SERVFAIL NOTFOUND NOTIMP REFUSED
    BADQUERY BADNAME BADFAMILY BADRESP CONNREFUSED TIMEOUT EOF FILE NOMEM DESTRUCTION BADSTR BADFLAGS NONAME
    BADHINTS NOTINITIALIZED LOADIPHLPAPI ADDRGETNETWORKPARAMS CANCELLED lookup getServers getDefaultResultOrder
    setDefaultResultOrder Resolver
  `,
  "dns#Resolver#prototype": `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers cancel
  `,
  "dns/promises": `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers NODATA FORMERR SERVFAIL NOTFOUND NOTIMP REFUSED
    BADQUERY BADNAME BADFAMILY BADRESP CONNREFUSED TIMEOUT EOF FILE NOMEM DESTRUCTION BADSTR BADFLAGS NONAME
    BADHINTS NOTINITIALIZED LOADIPHLPAPI ADDRGETNETWORKPARAMS CANCELLED lookup getServers getDefaultResultOrder
    setDefaultResultOrder Resolver
  `,
  "dns/promises#Resolver#prototype": `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers cancel
  `,
  "domain": "Domain create createDomain active",
  "events": `
    addAbortListener on once getEventListeners getMaxListeners EventEmitter usingDomains captureRejectionSymbol
    captureRejections EventEmitterAsyncResource errorMonitor defaultMaxListeners kMaxEventTargetListeners
    kMaxEventTargetListenersWarned setMaxListeners init listenerCount
  `,
  "events#EventEmitter": `
    addAbortListener on once getEventListeners getMaxListeners EventEmitter usingDomains captureRejectionSymbol
    captureRejections EventEmitterAsyncResource errorMonitor defaultMaxListeners kMaxEventTargetListeners
    kMaxEventTargetListenersWarned setMaxListeners init listenerCount
  `,
  "events#EventEmitter#prototype": `
    _events _eventsCount _maxListeners setMaxListeners getMaxListeners emit addListener on prependListener once
    prependOnceListener removeListener off removeAllListeners listeners rawListeners listenerCount eventNames
  `,
  "events#EventEmitterAsyncResource#prototype": "emit emitDestroy asyncId triggerAsyncId asyncResource",
  "fs": `
    accessSync access existsSync exists statSync stat lstatSync lstat fstatSync fstat statfsSync statfs renameSync
    rename linkSync link symlinkSync symlink readlinkSync readlink realpathSync realpath unlinkSync unlink
    mkdirSync mkdir mkdtempSync mkdtemp chmodSync chmod fchmodSync fchmod chownSync chown lchownSync lchown
    fchownSync fchown utimesSync utimes lutimesSync lutimes futimesSync futimes openSync open closeSync close
    fsyncSync fsync fdatasyncSync fdatasync readSync read writeSync write readvSync readv writevSync writev
    ftruncateSync ftruncate truncateSync truncate readFileSync readFile writeFileSync writeFile appendFileSync
    appendFile copyFileSync copyFile readdirSync readdir opendirSync opendir rmSync rm rmdirSync rmdir cpSync cp
    globSync glob openAsBlob watch watchFile unwatchFile lchmodSync lchmod createReadStream createWriteStream
    ReadStream WriteStream FileReadStream FileWriteStream promises Dir Dirent Stats F_OK R_OK W_OK X_OK constants
  `,
  "fs#ReadStream#prototype": "open _construct _read _destroy close pending autoClose",
  "fs#WriteStream#prototype": "open _construct _write _writev _destroy close destroySoon pending autoClose",
  "fs#FileReadStream#prototype": "open _construct _read _destroy close pending autoClose",
  "fs#FileWriteStream#prototype": "open _construct _write _writev _destroy close destroySoon pending autoClose",
  "fs#promises": `
    access chmod chown copyFile lchown link lstat lutimes mkdir mkdtemp opendir readdir readlink realpath rename
    rm rmdir stat statfs symlink truncate unlink utimes open cp glob readFile writeFile appendFile watch lchmod
    constants
  `,
  "fs#Dir#prototype": "path readSync read closeSync close entries",
  "fs#Dirent#prototype": "isDirectory isFile isBlockDevice isCharacterDevice isSymbolicLink isFIFO isSocket",
  "fs#constants": `
    UV_FS_SYMLINK_DIR UV_FS_SYMLINK_JUNCTION O_RDONLY O_WRONLY O_RDWR UV_DIRENT_UNKNOWN UV_DIRENT_FILE
    UV_DIRENT_DIR UV_DIRENT_LINK UV_DIRENT_FIFO UV_DIRENT_SOCKET UV_DIRENT_CHAR UV_DIRENT_BLOCK
    EXTENSIONLESS_FORMAT_JAVASCRIPT EXTENSIONLESS_FORMAT_WASM S_IFMT S_IFREG S_IFDIR S_IFCHR S_IFBLK S_IFIFO
    S_IFLNK S_IFSOCK O_CREAT O_EXCL UV_FS_O_FILEMAP O_NOCTTY O_TRUNC O_APPEND O_DIRECTORY O_NOATIME O_NOFOLLOW
    O_SYNC O_DSYNC O_DIRECT O_NONBLOCK S_IRWXU S_IRUSR S_IWUSR S_IXUSR S_IRWXG S_IRGRP S_IWGRP S_IXGRP S_IRWXO
    S_IROTH S_IWOTH S_IXOTH F_OK R_OK W_OK X_OK UV_FS_COPYFILE_EXCL COPYFILE_EXCL UV_FS_COPYFILE_FICLONE
    COPYFILE_FICLONE UV_FS_COPYFILE_FICLONE_FORCE COPYFILE_FICLONE_FORCE
  `,
  "fs/promises": `
    access chmod chown copyFile lchown link lstat lutimes mkdir mkdtemp opendir readdir readlink realpath rename
    rm rmdir stat statfs symlink truncate unlink utimes open cp glob readFile writeFile appendFile watch lchmod
    constants
  `,
  "fs/promises#constants": `
    UV_FS_SYMLINK_DIR UV_FS_SYMLINK_JUNCTION O_RDONLY O_WRONLY O_RDWR UV_DIRENT_UNKNOWN UV_DIRENT_FILE
    UV_DIRENT_DIR UV_DIRENT_LINK UV_DIRENT_FIFO UV_DIRENT_SOCKET UV_DIRENT_CHAR UV_DIRENT_BLOCK
    EXTENSIONLESS_FORMAT_JAVASCRIPT EXTENSIONLESS_FORMAT_WASM S_IFMT S_IFREG S_IFDIR S_IFCHR S_IFBLK S_IFIFO
    S_IFLNK S_IFSOCK O_CREAT O_EXCL UV_FS_O_FILEMAP O_NOCTTY O_TRUNC O_APPEND O_DIRECTORY O_NOATIME O_NOFOLLOW
    O_SYNC O_DSYNC O_DIRECT O_NONBLOCK S_IRWXU S_IRUSR S_IWUSR S_IXUSR S_IRWXG S_IRGRP S_IWGRP S_IXGRP S_IRWXO
    S_IROTH S_IWOTH S_IXOTH F_OK R_OK W_OK X_OK UV_FS_COPYFILE_EXCL COPYFILE_EXCL UV_FS_COPYFILE_FICLONE
    COPYFILE_FICLONE UV_FS_COPYFILE_FICLONE_FORCE COPYFILE_FICLONE_FORCE
  `,
  "http": `
    Agent ClientRequest IncomingMessage METHODS OutgoingMessage STATUS_CODES Server ServerResponse createServer
    get globalAgent maxHeaderSize request setMaxIdleHTTPParsers validateHeaderName validateHeaderValue CloseEvent
    MessageEvent WebSocket
  `,
  "http#Agent#prototype": "createConnection getName destroy",
  "http#ClientRequest#prototype": "setTimeout setNoDelay setSocketKeepAlive abort",
  "http#IncomingMessage#prototype": "setTimeout _read _destroy",
  "http#OutgoingMessage#prototype": `
    setHeader setHeaders appendHeader getHeader getHeaderNames getRawHeaderNames getHeaders hasHeader removeHeader
    flushHeaders addTrailers write
  `,
  "http#CloseEvent#prototype": "wasClean code reason",
  "http#MessageEvent#prototype": "data origin lastEventId source ports initMessageEvent",
  "http#WebSocket": "CONNECTING OPEN CLOSING CLOSED",
  "http#WebSocket#prototype": `
    url readyState bufferedAmount extensions protocol binaryType close send onopen onerror onclose onmessage
    CONNECTING OPEN CLOSING CLOSED
  `,
  "http2": `
    Http2ServerRequest Http2ServerResponse connect createSecureServer createServer getPackedSettings
    getUnpackedSettings performServerHandshake constants getDefaultSettings sensitiveHeaders
  `,
  "http2#constants": `
    HTTP2_HEADER_STATUS HTTP2_HEADER_METHOD HTTP2_HEADER_PATH HTTP2_HEADER_AUTHORITY HTTP2_HEADER_SCHEME
    HTTP2_HEADER_CONTENT_TYPE HTTP2_HEADER_CONTENT_LENGTH HTTP2_METHOD_GET HTTP2_METHOD_POST NGHTTP2_CANCEL
  `,
  "https": "Agent Server createServer get globalAgent request",
  "inspector": "Network Session open waitForDebugger close console url",
  "inspector/promises": "Network Session open waitForDebugger close console url",
  "module": `
    Module builtinModules createRequire isBuiltin SourceMap register registerHooks runMain stripTypeScriptTypes
    _cache _extensions _pathCache globalPaths _load _nodeModulePaths _resolveFilename enableCompileCache
    findSourceMap syncBuiltinESMExports wrap wrapper _prepareImport _installedPackages _multiplyMatrices
  `,
  "module#Module": `
    Module builtinModules createRequire isBuiltin SourceMap register registerHooks runMain stripTypeScriptTypes
    _cache _extensions _pathCache globalPaths _load _nodeModulePaths _resolveFilename enableCompileCache
    findSourceMap syncBuiltinESMExports wrap wrapper _prepareImport _installedPackages _multiplyMatrices
  `,
  "module#Module#prototype": "require _compile",
  "net": `
    BlockList Server SocketAddress _createServerHandle connect createConnection createServer Socket Stream isIP
    isIPv4 isIPv6 getDefaultAutoSelectFamily setDefaultAutoSelectFamily getDefaultAutoSelectFamilyAttemptTimeout
    setDefaultAutoSelectFamilyAttemptTimeout
  `,
  "net#Socket#prototype": "connect _write address setTimeout setNoDelay setKeepAlive ref unref",
  "net#Stream#prototype": "connect _write address setTimeout setNoDelay setKeepAlive ref unref",
  "node:sea": "getAsset getAssetAsBlob getRawAsset isSea",
  "node:sqlite": "DatabaseSync StatementSync Session constants backup",
  "node:sqlite#DatabaseSync#prototype": `
    open close isOpen isTransaction limits location exec prepare createTagStore function aggregate setAuthorizer
    enableDefensive createSession applyChangeset serialize deserialize enableLoadExtension loadExtension
  `,
  "node:sqlite#StatementSync#prototype": `
    run get all iterate columns sourceSQL expandedSQL setAllowBareNamedParameters setAllowUnknownNamedParameters
    setReadBigInts setReturnArrays
  `,
  "node:sqlite#Session#prototype": "changeset patchset close",
  "node:sqlite#constants": `
    SQLITE_CHANGESET_OMIT SQLITE_CHANGESET_REPLACE SQLITE_CHANGESET_ABORT SQLITE_CHANGESET_DATA
    SQLITE_CHANGESET_NOTFOUND SQLITE_CHANGESET_CONFLICT SQLITE_CHANGESET_CONSTRAINT SQLITE_CHANGESET_FOREIGN_KEY
    SQLITE_OK SQLITE_DENY SQLITE_IGNORE SQLITE_COPY SQLITE_CREATE_INDEX SQLITE_CREATE_TABLE
    SQLITE_CREATE_TEMP_INDEX SQLITE_CREATE_TEMP_TABLE SQLITE_CREATE_TEMP_TRIGGER SQLITE_CREATE_TEMP_VIEW
    SQLITE_CREATE_TRIGGER SQLITE_CREATE_VIEW SQLITE_DELETE SQLITE_DROP_INDEX SQLITE_DROP_TABLE
    SQLITE_DROP_TEMP_INDEX SQLITE_DROP_TEMP_TABLE SQLITE_DROP_TEMP_TRIGGER SQLITE_DROP_TEMP_VIEW
    SQLITE_DROP_TRIGGER SQLITE_DROP_VIEW SQLITE_INSERT SQLITE_PRAGMA SQLITE_READ SQLITE_SELECT SQLITE_TRANSACTION
    SQLITE_UPDATE SQLITE_ATTACH SQLITE_DETACH SQLITE_ALTER_TABLE SQLITE_REINDEX SQLITE_ANALYZE
    SQLITE_CREATE_VTABLE SQLITE_DROP_VTABLE SQLITE_FUNCTION SQLITE_SAVEPOINT SQLITE_RECURSIVE
  `,
  "node:test": "skip todo only test it suite describe before after beforeEach afterEach mock assert run snapshot",
  "node:test#assert": `
    fail AssertionError ok equal notEqual deepEqual notDeepEqual deepStrictEqual notDeepStrictEqual strictEqual
    notStrictEqual throws rejects doesNotThrow doesNotReject ifError match doesNotMatch strict
  `,
  "node:test/reporters": "dot junit lcov spec tap",
  "os": `
    arch availableParallelism cpus endianness freemem getPriority homedir hostname loadavg machine
    networkInterfaces platform release setPriority tmpdir totalmem type uptime userInfo version EOL devNull
    constants
  `,
  "os#constants": "UV_UDP_REUSEADDR dlopen errno signals priority",
  "path": `
    resolve normalize isAbsolute join relative toNamespacedPath dirname basename extname format parse sep
    delimiter win32 posix _makeLong matchesGlob
  `,
  "path#win32": `
    resolve normalize isAbsolute join relative toNamespacedPath dirname basename extname format parse sep
    delimiter win32 posix _makeLong matchesGlob
  `,
  "path#posix": `
    resolve normalize isAbsolute join relative toNamespacedPath dirname basename extname format parse sep
    delimiter win32 posix _makeLong matchesGlob
  `,
  "path/posix": `
    resolve normalize isAbsolute join relative toNamespacedPath dirname basename extname format parse sep
    delimiter win32 posix _makeLong matchesGlob
  `,
  "path/win32": `
    resolve normalize isAbsolute join relative toNamespacedPath dirname basename extname format parse sep
    delimiter win32 posix _makeLong matchesGlob
  `,
  "perf_hooks": `
    Performance PerformanceEntry PerformanceMark PerformanceMeasure PerformanceObserver
    PerformanceObserverEntryList createHistogram performance PerformanceResourceTiming monitorEventLoopDelay
    constants
  `,
  "perf_hooks#Performance#prototype": "timeOrigin now toJSON",
  "perf_hooks#PerformanceEntry#prototype": "toJSON",
  "perf_hooks#PerformanceObserver": "supportedEntryTypes",
  "perf_hooks#PerformanceObserver#prototype": "observe disconnect takeRecords _tell",
  "perf_hooks#PerformanceObserverEntryList#prototype": "getEntries getEntriesByName getEntriesByType",
  "process": `
    env _events _eventsCount _maxListeners abort allowedNodeEnvironmentFlags arch argv argv0 availableMemory
    binding chdir config constrainedMemory cpuUsage cwd debugPort dlopen emitWarning execArgv execPath exit
    exitCode features getActiveResourcesInfo getBuiltinModule getegid geteuid getgid getgroups getuid
    hasUncaughtExceptionCaptureCallback hrtime kill memoryUsage nextTick pid platform ppid release report
    resourceUsage setSourceMapsEnabled setUncaughtExceptionCaptureCallback umask uptime version versions title
    stdout stderr stdin
  `,
  "punycode": "version ucs2 decode encode toASCII toUnicode",
  "querystring": "unescapeBuffer unescape escape stringify encode parse decode",
  "readline": "Interface clearLine clearScreenDown createInterface cursorTo emitKeypressEvents moveCursor promises",
  "readline#Interface#prototype": "getPrompt setPrompt prompt question write pause resume close getCursorPos",
  "readline#promises": "Interface Readline createInterface",
  "readline/promises": "Interface Readline createInterface",
  "readline/promises#Interface#prototype": "question",
  "readline/promises#Readline#prototype": "clearLine clearScreenDown cursorTo moveCursor commit rollback",
  "repl": "REPLServer Recoverable start REPL_MODE_SLOPPY REPL_MODE_STRICT writer",
  "repl#writer": "custom defaultOptions colors styles",
  "stream": `
    Stream Readable Writable Duplex Transform PassThrough duplexPair addAbortSignal compose destroy finished
    getDefaultHighWaterMark isDestroyed isDisturbed isErrored isReadable isWritable pipeline
    setDefaultHighWaterMark _isArrayBufferView _isUint8Array _uint8ArrayToBuffer promises
  `,
  "stream#Stream": `
    Stream Readable Writable Duplex Transform PassThrough duplexPair addAbortSignal compose destroy finished
    getDefaultHighWaterMark isDestroyed isDisturbed isErrored isReadable isWritable pipeline
    setDefaultHighWaterMark _isArrayBufferView _isUint8Array _uint8ArrayToBuffer promises
  `,
  "stream#Stream#prototype": "pipe eventNames",
  "stream#Readable": "ReadableState _fromList from fromWeb toWeb wrap",
  "stream#Readable#prototype": `
    destroy _undestroy _destroy push unshift isPaused setEncoding read _read pipe unpipe on addListener
    removeListener off removeAllListeners resume pause wrap iterator readable readableDidRead readableAborted
    readableHighWaterMark readableBuffer readableFlowing readableLength readableObjectMode readableEncoding
    errored closed destroyed readableEnded asIndexedPairs drop filter flatMap map take compose every forEach
    reduce toArray some find
  `,
  "stream#Writable": "WritableState fromWeb toWeb",
  "stream#Writable#prototype": `
    pipe write cork uncork setDefaultEncoding _write _writev end closed destroyed writable writableFinished
    writableObjectMode writableBuffer writableEnded writableNeedDrain writableHighWaterMark writableCorked
    writableLength errored writableAborted destroy _undestroy _destroy
  `,
  "stream#Duplex": "fromWeb toWeb from",
  "stream#Duplex#prototype": `
    write cork uncork setDefaultEncoding _write _writev end destroy writable writableHighWaterMark
    writableObjectMode writableBuffer writableLength writableFinished writableCorked writableEnded
    writableNeedDrain destroyed
  `,
  "stream#Transform#prototype": "_final _transform _write _read",
  "stream#PassThrough#prototype": "_transform",
  "stream#finished": "finished",
  "stream#promises": "finished pipeline",
  "stream/consumers": "arrayBuffer blob buffer json text",
  "stream/promises": "finished pipeline",
  "stream/web": `
    ReadableStream ReadableStreamDefaultReader ReadableStreamBYOBReader ReadableStreamBYOBRequest
    ReadableByteStreamController ReadableStreamDefaultController TransformStream TransformStreamDefaultController
    WritableStream WritableStreamDefaultController WritableStreamDefaultWriter ByteLengthQueuingStrategy
    CountQueuingStrategy TextEncoderStream TextDecoderStream CompressionStream DecompressionStream
  `,
  "stream/web#ReadableStream": "from",
  "stream/web#ReadableStream#prototype": "locked cancel getReader pipeThrough pipeTo tee values",
  "stream/web#ReadableStreamDefaultReader#prototype": "closed cancel read releaseLock",
  "stream/web#ReadableStreamBYOBReader#prototype": "closed cancel read releaseLock",
  "stream/web#ReadableStreamBYOBRequest#prototype": "view respond respondWithNewView",
  "stream/web#ReadableByteStreamController#prototype": "byobRequest desiredSize close enqueue error",
  "stream/web#ReadableStreamDefaultController#prototype": "desiredSize close enqueue error",
  "stream/web#TransformStream#prototype": "readable writable",
  "stream/web#TransformStreamDefaultController#prototype": "desiredSize enqueue error terminate",
  "stream/web#WritableStream#prototype": "locked abort close getWriter",
  "stream/web#WritableStreamDefaultController#prototype": "signal error",
  "stream/web#WritableStreamDefaultWriter#prototype": "closed desiredSize ready abort close releaseLock write",
  "stream/web#ByteLengthQueuingStrategy#prototype": "highWaterMark size",
  "stream/web#CountQueuingStrategy#prototype": "highWaterMark size",
  "stream/web#TextEncoderStream#prototype": "encoding readable writable",
  "stream/web#TextDecoderStream#prototype": "encoding fatal ignoreBOM readable writable",
  "stream/web#CompressionStream#prototype": "readable writable",
  "stream/web#DecompressionStream#prototype": "readable writable",
  "string_decoder": "StringDecoder",
  "string_decoder#StringDecoder#prototype": "write end text lastNeed lastTotal",
  "sys": `
    _errnoException _exceptionWithHostPort _extend aborted callbackify debug debuglog deprecate format
    formatWithOptions getCallSites getSystemErrorMap getSystemErrorMessage getSystemErrorName inherits inspect
    isArray isBoolean isBuffer isDate isDeepStrictEqual isError isFunction isNull isNullOrUndefined isNumber
    isObject isPrimitive isRegExp isString isSymbol isUndefined log promisify stripVTControlCharacters styleText
    toUSVString transferableAbortController transferableAbortSignal types parseEnv MIMEParams MIMEType parseArgs
    TextDecoder TextEncoder
  `,
  "timers": "setTimeout clearTimeout setImmediate clearImmediate setInterval clearInterval promises",
  "timers#promises": "setTimeout setImmediate setInterval scheduler",
  "timers/promises": "setTimeout setImmediate setInterval scheduler",
  "tls": `
    SecureContext Server checkServerIdentity connect convertALPNProtocols createSecureContext createSecurePair
    createServer TLSSocket CLIENT_RENEG_LIMIT CLIENT_RENEG_WINDOW DEFAULT_ECDH_CURVE DEFAULT_MIN_VERSION
    DEFAULT_MAX_VERSION DEFAULT_CIPHERS getCiphers rootCertificates
  `,
  "trace_events": "createTracing getEnabledCategories",
  "tty": "ReadStream WriteStream isatty",
  "url": `
    Url parse resolve resolveObject format URL URLSearchParams domainToASCII domainToUnicode pathToFileURL
    fileURLToPath urlToHttpOptions
  `,
  "url#Url#prototype": "parse parseHost resolve resolveObject format",
  "url#URL": "canParse parse createObjectURL revokeObjectURL",
  "url#URL#prototype": `
    href origin protocol username password host hostname port pathname search searchParams hash toString toJSON
  `,
  "url#URLSearchParams#prototype": `
    size append delete get getAll has set sort forEach keys values entries toString
  `,
  "util": `
    _errnoException _exceptionWithHostPort _extend aborted callbackify debug debuglog deprecate format
    formatWithOptions getCallSites getSystemErrorMap getSystemErrorMessage getSystemErrorName inherits inspect
    isArray isBoolean isBuffer isDate isDeepStrictEqual isError isFunction isNull isNullOrUndefined isNumber
    isObject isPrimitive isRegExp isString isSymbol isUndefined log promisify stripVTControlCharacters styleText
    toUSVString transferableAbortController transferableAbortSignal types parseEnv MIMEParams MIMEType parseArgs
    TextDecoder TextEncoder
  `,
  "util#inspect": "custom defaultOptions colors styles",
  "util#promisify": "custom",
  "util#types": `
    isExternal isDate isArgumentsObject isBigIntObject isBooleanObject isNumberObject isStringObject
    isSymbolObject isBoxedPrimitive isNativeError isRegExp isAsyncFunction isGeneratorFunction isGeneratorObject
    isPromise isMap isSet isMapIterator isSetIterator isWeakMap isWeakSet isArrayBuffer isDataView
    isSharedArrayBuffer isProxy isModuleNamespaceObject isAnyArrayBuffer isArrayBufferView isTypedArray
    isUint8Array isUint8ClampedArray isUint16Array isUint32Array isInt8Array isInt16Array isInt32Array
    isFloat16Array isFloat32Array isFloat64Array isBigInt64Array isBigUint64Array isKeyObject isCryptoKey
  `,
  "util#MIMEParams#prototype": "delete get has set entries keys values toString toJSON",
  "util#MIMEType#prototype": "type subtype essence params toString toJSON",
  "util#TextDecoder#prototype": "encoding fatal ignoreBOM decode",
  "util#TextEncoder#prototype": "encoding encode encodeInto",
  "util/types": `
    isExternal isDate isArgumentsObject isBigIntObject isBooleanObject isNumberObject isStringObject
    isSymbolObject isBoxedPrimitive isNativeError isRegExp isAsyncFunction isGeneratorFunction isGeneratorObject
    isPromise isMap isSet isMapIterator isSetIterator isWeakMap isWeakSet isArrayBuffer isDataView
    isSharedArrayBuffer isProxy isModuleNamespaceObject isAnyArrayBuffer isArrayBufferView isTypedArray
    isUint8Array isUint8ClampedArray isUint16Array isUint32Array isInt8Array isInt16Array isInt32Array
    isFloat16Array isFloat32Array isFloat64Array isBigInt64Array isBigUint64Array isKeyObject isCryptoKey
  `,
  "v8": `
    Deserializer DefaultDeserializer DefaultSerializer GCProfiler Serializer deserialize serialize getHeapSnapshot
    queryObjects setFlagsFromString setHeapSnapshotNearHeapLimit startCpuProfile stopCoverage takeCoverage
    writeHeapSnapshot cachedDataVersionTag getHeapCodeStatistics getHeapSpaceStatistics getHeapStatistics
    startupSnapshot
  `,
  "vm": `
    Script compileFunction createScript runInThisContext isContext createContext measureMemory runInContext
    runInNewContext SourceTextModule SyntheticModule constants
  `,
  "vm#Script#prototype": "runInThisContext runInContext runInNewContext createCachedData",
  "vm#constants": "USE_MAIN_CONTEXT_DEFAULT_LOADER DONT_CONTEXTIFY",
  "wasi": "WASI",
  "worker_threads": `
    Worker moveMessagePortToContext postMessageToThread receiveMessageOnPort BroadcastChannel MessageChannel
    MessagePort SHARE_ENV isMainThread isInternalThread parentPort resourceLimits threadId threadName workerData
    getEnvironmentData setEnvironmentData isMarkedAsUntransferable markAsUntransferable markAsUncloneable
  `,
  "worker_threads#MessageChannel#prototype": "port1 port2",
  "worker_threads#MessagePort#prototype": "postMessage start close onmessage onmessageerror onclose",
  "zlib": `
    crc32 Deflate Inflate Gzip Gunzip DeflateRaw InflateRaw Unzip createDeflate deflateSync deflate createInflate
    inflateSync inflate createGzip gzipSync gzip createGunzip gunzipSync gunzip createDeflateRaw deflateRawSync
    deflateRaw createInflateRaw inflateRawSync inflateRaw createUnzip unzipSync unzip BrotliCompress
    BrotliDecompress brotliCompress brotliCompressSync brotliDecompress brotliDecompressSync createBrotliCompress
    createBrotliDecompress constants codes
  `,
  "zlib#constants": `
    Z_NO_FLUSH Z_PARTIAL_FLUSH Z_SYNC_FLUSH Z_FULL_FLUSH Z_FINISH Z_BLOCK Z_OK Z_STREAM_END Z_NEED_DICT Z_ERRNO
    Z_STREAM_ERROR Z_DATA_ERROR Z_MEM_ERROR Z_BUF_ERROR Z_VERSION_ERROR Z_NO_COMPRESSION Z_BEST_SPEED
    Z_BEST_COMPRESSION Z_DEFAULT_COMPRESSION Z_FILTERED Z_HUFFMAN_ONLY Z_RLE Z_FIXED Z_DEFAULT_STRATEGY
    ZLIB_VERNUM DEFLATE INFLATE GZIP GUNZIP DEFLATERAW INFLATERAW UNZIP Z_MIN_WINDOWBITS Z_MAX_WINDOWBITS
    Z_DEFAULT_WINDOWBITS Z_MIN_CHUNK Z_MAX_CHUNK Z_DEFAULT_CHUNK Z_MIN_MEMLEVEL Z_MAX_MEMLEVEL Z_DEFAULT_MEMLEVEL
    Z_MIN_LEVEL Z_MAX_LEVEL Z_DEFAULT_LEVEL
  `,
};

const missing = [];
for (const [path, names] of Object.entries(RELEASED)) {
  const [name, ...properties] = path.split("#");
  const holder = properties.reduce((object, key) => object?.[key], require(`node:${name.replace("node:", "")}`)) ?? {};
  for (const key of names.trim().split(/\s+/)) {
    if (!(key in holder)) missing.push(`${path}#${key}`);
  }
}
if (missing.length > 0) throw new Error(`Missing exports: ${missing.join(" ")}`);

// Tells other modules whether the current run uses commands, without loading the modules that run them.

/** The number of the last run that used a command. @type {number | undefined} */
exports.lastRun = undefined;

/** The workspace's count of changes before that run's first command. */
exports.changesBefore = 0;

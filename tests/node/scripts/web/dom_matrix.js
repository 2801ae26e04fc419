// The two-dimensional DOMMatrix.
const assert = require("node:assert");

const matrix = new DOMMatrix().translate(10, 20).scale(2, 4);
assert.strictEqual(`${matrix}`, "matrix(2, 0, 0, 4, 10, 20)");
assert.deepStrictEqual(matrix.transformPoint({ x: 1, y: 1 }), { x: 12, y: 24, z: 0, w: 1 });
assert.ok(matrix.multiply(matrix.inverse()).isIdentity && matrix.m41 === 10);
assert.strictEqual(`${new DOMMatrix([1, 2, 3, 4, 5, 6]).preMultiplySelf(matrix)}`, "matrix(2, 8, 6, 16, 20, 44)");
assert.strictEqual(`${new DOMMatrix(matrix.toFloat64Array())}`, `${matrix}`);
assert.strictEqual(new DOMMatrix().rotate(90).transformPoint({ x: 1 }).y, 1);
assert.ok(Number.isNaN(matrix.scale(0).inverse().a));
assert.throws(() => matrix.translate(0, 0, 1), { name: "NotSupportedError" });
assert.throws(() => new DOMMatrix([1]), TypeError);

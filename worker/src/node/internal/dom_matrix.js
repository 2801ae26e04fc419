// `DOMMatrix` for two dimensions. In Node.js, pdf.js takes this class from a native add-on.

/** @typedef {{ a: number, b: number, c: number, d: number, e: number, f: number }} Affine */

/** @type {Affine} */
const IDENTITY = { a: 1, b: 0, c: 0, d: 1, e: 0, f: 0 };
/** The 16 elements in column-major order: the 2D name of each, or its constant value. @type {(keyof Affine | number)[]} */
const ELEMENTS = ["a", "b", 0, 0, "c", "d", 0, 0, 0, 0, 1, 0, "e", "f", 0, 1];
const NAMES = ELEMENTS.map((_, index) => `m${(index >> 2) + 1}${(index & 3) + 1}`);

/** @param {number} degrees */
const toRadians = (degrees) => (degrees * Math.PI) / 180;

/** @param {boolean} is2D */
const require2D = (is2D) => {
  if (!is2D) throw new DOMException("DOMMatrix supports only two dimensions in this sandbox", "NotSupportedError");
};

/** @param {Affine} left @param {Affine} right @returns {Affine} */
const product = (left, right) => ({
  a: left.a * right.a + left.c * right.b,
  b: left.b * right.a + left.d * right.b,
  c: left.a * right.c + left.c * right.d,
  d: left.b * right.c + left.d * right.d,
  e: left.a * right.e + left.c * right.f + left.e,
  f: left.b * right.e + left.d * right.f + left.f,
});

class DOMMatrix {
  a = 1;
  b = 0;
  c = 0;
  d = 1;
  e = 0;
  f = 0;

  /** @param {Iterable<number>} [elements] */
  constructor(elements = undefined) {
    if (elements === undefined) return;
    const values = typeof elements === "string" ? [] : Array.from(elements, Number);
    if (values.length !== 6 && values.length !== 16) throw new TypeError("DOMMatrix needs a sequence of 6 or 16 numbers");
    const names = values.length === 6 ? Object.keys(IDENTITY) : NAMES;
    for (const [index, name] of names.entries()) Reflect.set(this, name, values[index]);
  }

  /** @param {any} other */
  static fromMatrix(other = {}) {
    const fallback = (/** @type {keyof Affine | number} */ element) =>
      typeof element === "number" ? element : (other[element] ?? IDENTITY[element]);
    return new DOMMatrix(ELEMENTS.map((element, index) => other[NAMES[index]] ?? fallback(element)));
  }

  /** @param {Float32Array} elements */
  static fromFloat32Array(elements) {
    return new DOMMatrix(elements);
  }

  /** @param {Float64Array} elements */
  static fromFloat64Array(elements) {
    return new DOMMatrix(elements);
  }

  get is2D() {
    return true;
  }

  get isIdentity() {
    return Object.entries(IDENTITY).every(([name, value]) => Reflect.get(this, name) === value);
  }

  /** @param {Partial<Affine>} [other] */
  multiplySelf(other) {
    return Object.assign(this, product(this, DOMMatrix.fromMatrix(other)));
  }

  /** @param {Partial<Affine>} [other] */
  preMultiplySelf(other) {
    return Object.assign(this, product(DOMMatrix.fromMatrix(other), this));
  }

  translateSelf(x = 0, y = 0, z = 0) {
    require2D(z === 0);
    return this.multiplySelf({ e: x, f: y });
  }

  scaleSelf(x = 1, y = x, z = 1, originX = 0, originY = 0) {
    require2D(z === 1);
    return this.translateSelf(originX, originY).multiplySelf({ a: x, d: y }).translateSelf(-originX, -originY);
  }

  /** A single angle is that around the z axis. @param {number} x @param {number} [y] @param {number} [z] */
  rotateSelf(x = 0, y = undefined, z = undefined) {
    const isSingle = y === undefined && z === undefined;
    require2D(isSingle || (x === 0 && !y));
    const angle = toRadians(isSingle ? x : (z ?? 0));
    return this.multiplySelf({ a: Math.cos(angle), b: Math.sin(angle), c: -Math.sin(angle), d: Math.cos(angle) });
  }

  rotateFromVectorSelf(x = 0, y = 0) {
    return this.rotateSelf(Math.atan2(y, x) / toRadians(1));
  }

  skewXSelf(degrees = 0) {
    return this.multiplySelf({ c: Math.tan(toRadians(degrees)) });
  }

  skewYSelf(degrees = 0) {
    return this.multiplySelf({ b: Math.tan(toRadians(degrees)) });
  }

  invertSelf() {
    const { a, b, c, d, e, f } = this;
    const determinant = a * d - b * c || Number.NaN;
    return Object.assign(this, new DOMMatrix([d, -b, -c, a, c * f - d * e, b * e - a * f].map((value) => value / determinant)));
  }

  inverse() {
    return DOMMatrix.fromMatrix(this).invertSelf();
  }

  flipX() {
    return DOMMatrix.fromMatrix(this).scaleSelf(-1, 1);
  }

  flipY() {
    return DOMMatrix.fromMatrix(this).scaleSelf(1, -1);
  }

  transformPoint({ x = 0, y = 0, z = 0, w = 1 } = {}) {
    return { x: this.a * x + this.c * y + this.e * w, y: this.b * x + this.d * y + this.f * w, z, w };
  }

  toFloat32Array() {
    return new Float32Array(this.toFloat64Array());
  }

  toFloat64Array() {
    return Float64Array.from(NAMES, (name) => Number(Reflect.get(this, name)));
  }

  toString() {
    return `matrix(${this.a}, ${this.b}, ${this.c}, ${this.d}, ${this.e}, ${this.f})`;
  }
}

for (const [index, element] of ELEMENTS.entries()) {
  Object.defineProperty(DOMMatrix.prototype, NAMES[index], {
    get() {
      return typeof element === "number" ? element : this[element];
    },
    set(value) {
      if (typeof element === "number") require2D(value === element);
      else this[element] = Number(value);
    },
    configurable: true,
  });
}

// These methods leave the matrix unchanged, and return a new one.
for (const name of ["multiply", "translate", "scale", "rotate", "rotateFromVector", "skewX", "skewY"]) {
  Object.defineProperty(DOMMatrix.prototype, name, {
    value(/** @type {unknown[]} */ ...args) {
      return Reflect.apply(Reflect.get(DOMMatrix.prototype, `${name}Self`), DOMMatrix.fromMatrix(this), args);
    },
    writable: true,
    configurable: true,
  });
}

exports.DOMMatrix = DOMMatrix;

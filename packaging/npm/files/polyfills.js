// Standard functions that the embedded log uses, and that Node 20 or 22 lacks. Node 24 has them all.

function provide(owner, name, value) {
  if (name in owner) return;
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
}

provide(Promise, "withResolvers", function () {
  let resolve;
  let reject;
  const promise = new this((...settlers) => [resolve, reject] = settlers);
  return { promise, resolve, reject };
});

provide(Promise, "try", function (work, ...args) {
  return new this((resolve) => resolve(work(...args)));
});

provide(Map, "groupBy", (items, keyOf) => {
  const groups = new Map();
  let index = 0;
  for (const item of items) {
    const key = keyOf(item, index++);
    if (groups.has(key)) groups.get(key).push(item);
    else groups.set(key, [item]);
  }
  return groups;
});

const iteratorPrototype = Object.getPrototypeOf(Object.getPrototypeOf([].values()));
provide(iteratorPrototype, "find", function (isMatch) {
  let index = 0;
  for (const item of { [Symbol.iterator]: () => this }) if (isMatch(item, index++)) return item;
});

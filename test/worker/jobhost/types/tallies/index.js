/** Counts the rows of each key. Some keys make it misbehave. */
export class Tallies {
  static key = 'key';
  static partitions = 2;
  static partitionOf = (key) => (key < 'n' ? 0 : 1);

  apply(rows, state) {
    for (const { key } of rows) {
      state.set(key, (state.get(key) ?? 0) + 1);
      if (key === 'bad') throw new Error('a bad row');
      if (key === 'exit') process.exit(3);
      for (const hoard = []; key === 'hoard'; ) hoard.push(new Array(100_000).fill(hoard.length));
    }
    return rows;
  }
}

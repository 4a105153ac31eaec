/** Calls commit() at its third point, and logs when it resolved. */
export class Commits {
  async work(task) {
    let taken = 0;
    for await (const point of task.points()) {
      taken += 1;
      if (taken !== 3) continue;
      await task.commit();
      task.log(`committed with ${point}`);
    }
  }
}

/** Works every point that is a multiple of `metadata.every`, and skips the others. */
export class Skips {
  async work(task) {
    for await (const point of task.points()) {
      task.log(`point ${point}`);
      task.skipTo(point + task.metadata.every);
    }
  }
}

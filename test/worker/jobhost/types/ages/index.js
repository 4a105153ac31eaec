/** Tells when its thread was started. */
export class Ages {
  async work(task) {
    for await (const _point of task.points());
    task.log(String(performance.timeOrigin));
  }
}

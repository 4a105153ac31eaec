/** Acknowledges its first point, then waits until the task must stop. */
export class Waits {
  async work(task) {
    for await (const _point of task.points()) {
      task.acknowledge();
      await new Promise((resolve) => task.signal.addEventListener('abort', resolve, { once: true }));
    }
  }
}

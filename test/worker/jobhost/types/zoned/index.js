/** Sets its time zone while it loads, and prints the one that it has found there. */
process.stdout.write(`found ${process.env.TZ}\n`);
process.env.TZ = 'Asia/Tokyo';

export class Zoned {
  async work(task) {
    for await (const _point of task.points());
    task.log(`offset ${new Date(0).getTimezoneOffset()}`);
  }
}

import com.sun.management.HotSpotDiagnosticMXBean;
import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ConcurrentLinkedQueue;

/** {@code Subject NAME} does one thing that a test looks at. */
public class Subject {
    static volatile boolean done;

    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "works" -> works();
            case "features" -> {
                var machine = ManagementFactory.getPlatformMXBean(HotSpotDiagnosticMXBean.class);
                System.out.println(machine.getVMOption("UseAVX").getValue());
                return;
            }
            case "spins" -> {
                spin();
                return;
            }
            case "thread" -> new Thread(Subject::fail, "worker").start();
            default -> {
                new Thread(Subject::sleep).start();
                fail();
            }
        }
        sleep();
    }

    /** Allocates in several threads, and catches the faults of null pointers in compiled code. */
    static void works() throws Exception {
        var kept = new ConcurrentLinkedQueue<byte[]>();
        List<Thread> threads = new ArrayList<>();
        for (int index = 0; index < 3; index++) {
            threads.add(new Thread(() -> {
                int caught = 0;
                for (int round = 1; round <= 100_000; round++) {
                    kept.add(new byte[1000]);
                    byte[] taken = kept.poll();
                    try {
                        (round % 10_000 == 0 ? null : taken)[0]++;
                    } catch (NullPointerException expected) {
                        caught++;
                    }
                }
                System.out.println(caught);
            }));
        }
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        System.exit(0);
    }

    /** Waits for another thread without a system call, as the locks of java.util.concurrent briefly do. */
    static void spin() {
        new Thread(() -> {
            java.util.concurrent.locks.LockSupport.parkNanos(5_000_000);
            done = true;
        }).start();
        while (!done) {
            Thread.onSpinWait();
        }
        System.out.println("done");
    }

    static void fail() {
        try {
            List.of().get(0);
        } catch (IndexOutOfBoundsException cause) {
            throw new IllegalStateException("on purpose", cause);
        }
    }

    static void sleep() {
        java.util.concurrent.locks.LockSupport.parkNanos(100_000_000_000L);
    }
}

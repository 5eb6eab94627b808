// What Aloft does within a process, done the way Go programs do it: messages and pools over buffered
// channels, names in a sync.Map.
//
// Says `ready` and answers each line with `did`, then names of figures and their values:
//
//	queue RECEIVERS PRODUCERS MESSAGES N ROOM
//	                                      a channel and a goroutine for each receiver, with room for
//	                                      ROOM messages in all; with N above 1 the channels carry
//	                                      slices of up to N messages
//	pool POOLS SIZE CALLERS CYCLES STREAK a channel that holds a pool's free resources; a caller
//	                                      that never waits takes STREAK from one pool in a row
//	calls MESSAGES BURST                  to one goroutine, on one processor; the last message of
//	                                      each burst has a channel for its reply, and a timer
//	names COUNT                           a channel and a goroutine for each name
//	lookups COUNT                         by two goroutines, so many each
//	routed MESSAGES                       looked up by name and sent, by two goroutines
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"runtime"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var began = time.Now()

func now() int64 { return int64(time.Since(began)) }

// processorTime is what all threads have used, in nanoseconds.
func processorTime() int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// One message in so many carries its time.
const timedOneIn = 1024

func percentiles(times []int64) string {
	if len(times) == 0 {
		return ""
	}
	sort.Slice(times, func(a, b int) bool { return times[a] < times[b] })
	at := func(percent int) float64 { return float64(times[(len(times)-1)*percent/100]) / 1e3 }
	return fmt.Sprintf(" p50_us %.3f p99_us %.3f", at(50), at(99))
}

// inParallel runs count goroutines and waits for all; nanoseconds.
func inParallel(count int, body func(index int)) int64 {
	var all sync.WaitGroup
	start := now()
	for index := 0; index < count; index++ {
		all.Add(1)
		go func(index int) {
			defer all.Done()
			body(index)
		}(index)
	}
	all.Wait()
	return now() - start
}

func perSecond(count int, nanoseconds int64) float64 {
	return float64(count) * 1e9 / float64(nanoseconds)
}

// 64 bytes.
type message struct {
	sender, receiver, number uint64
	sentAt                   int64
	rest                     [4]uint64
}

// What one receiver has seen.
type tally struct {
	receiver     uint64
	expected     []uint64
	times        []int64
	count, wrong int
	_            [128]byte // keeps the receivers off each other's cache lines
}

func (seen *tally) take(messages []message) {
	for place := range messages {
		message := &messages[place]
		if message.receiver != seen.receiver || message.number != seen.expected[message.sender] {
			seen.wrong++
		}
		seen.expected[message.sender] = message.number + 1
		if message.sentAt != 0 {
			seen.times = append(seen.times, now()-message.sentAt)
		}
	}
	seen.count += len(messages)
}

// exchange runs a goroutine for each channel and for each producer, and gives the figures.
func exchange[Item any](channels []chan Item, producers, messages int,
	receive func(chan Item, *tally), produce func(producer, each int)) string {
	each := messages / producers
	tallies := make([]tally, len(channels))
	var receiving sync.WaitGroup
	for index := range channels {
		receiving.Add(1)
		go func(index int) {
			defer receiving.Done()
			tallies[index] = tally{receiver: uint64(index), expected: make([]uint64, producers)}
			receive(channels[index], &tallies[index])
		}(index)
	}
	start, usedBefore := now(), processorTime()
	inParallel(producers, func(producer int) { produce(producer, each) })
	for _, channel := range channels {
		close(channel)
	}
	receiving.Wait()
	taken, used := now()-start, processorTime()-usedBefore
	var all []int64
	handled, wrong := 0, 0
	for _, seen := range tallies {
		all = append(all, seen.times...)
		handled += seen.count
		wrong += seen.wrong
	}
	return fmt.Sprintf("msgs_per_s %.0f cpu_ns %.2f lost %d out_of_order %d%s",
		perSecond(handled, taken), float64(used)/float64(handled), each*producers-handled, wrong,
		percentiles(all))
}

func queue(receivers, producers, messages, room int) string {
	channels := make([]chan message, receivers)
	for index := range channels {
		channels[index] = make(chan message, room/receivers+1)
	}
	return exchange(channels, producers, messages, func(channel chan message, seen *tally) {
		var one [1]message
		for one[0] = range channel {
			seen.take(one[:])
		}
	}, func(producer, each int) {
		numbers := make([]uint64, receivers)
		to := producer % receivers
		for sent := 0; sent < each; sent++ {
			one := message{sender: uint64(producer), receiver: uint64(to), number: numbers[to]}
			if sent%timedOneIn == 0 {
				one.sentAt = now()
			}
			channels[to] <- one
			numbers[to]++
			if to++; to == receivers {
				to = 0
			}
		}
	})
}

// The same with slices, which a producer fills for each receiver and the receivers recycle.
func queueInSlices(receivers, producers, messages, length, room int) string {
	spare := sync.Pool{New: func() any {
		slice := make([]message, 0, length)
		return &slice
	}}
	channels := make([]chan *[]message, receivers)
	for index := range channels {
		channels[index] = make(chan *[]message, room/length/receivers+1)
	}
	return exchange(channels, producers, messages, func(channel chan *[]message, seen *tally) {
		for slice := range channel {
			seen.take(*slice)
			*slice = (*slice)[:0]
			spare.Put(slice)
		}
	}, func(producer, each int) {
		numbers := make([]uint64, receivers)
		slices := make([]*[]message, receivers)
		to := producer % receivers
		for sent := 0; sent < each; sent++ {
			one := message{sender: uint64(producer), receiver: uint64(to), number: numbers[to]}
			if sent%timedOneIn == 0 {
				one.sentAt = now()
			}
			if slices[to] == nil {
				slices[to] = spare.Get().(*[]message)
			}
			if *slices[to] = append(*slices[to], one); len(*slices[to]) == length {
				channels[to] <- slices[to]
				slices[to] = nil
			}
			numbers[to]++
			if to++; to == receivers {
				to = 0
			}
		}
		for to, slice := range slices {
			if slice != nil {
				channels[to] <- slice
			}
		}
	})
}

type request struct {
	message
	reply chan message
}

func calls(messages, burst int) string {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	inbox := make(chan request, burst)
	defer close(inbox)
	go func() {
		inOrder := uint64(0)
		for one := range inbox {
			if one.number == inOrder+1 {
				inOrder++
			}
			if one.reply != nil {
				one.reply <- message{number: inOrder}
			}
		}
	}()
	count, answer := messages/burst*burst, message{}
	start, usedBefore := now(), processorTime()
	for number := 1; number <= count; number++ {
		one := request{message: message{number: uint64(number)}}
		if number%burst != 0 {
			inbox <- one
			continue
		}
		one.reply = make(chan message, 1)
		limit := time.NewTimer(5 * time.Second)
		inbox <- one
		select {
		case answer = <-one.reply:
			limit.Stop()
		case <-limit.C:
		}
	}
	return fmt.Sprintf("msgs_per_s %.0f cpu_ns %.2f lost %d", perSecond(count, now()-start),
		float64(processorTime()-usedBefore)/float64(count), count-int(answer.number))
}

type resource struct{ uses uint64 }

// lease waits with a time limit and a context, as Aloft's does. It has no timer unless it must wait.
func lease(caller context.Context, free chan *resource) *resource {
	select {
	case one := <-free:
		return one
	default:
	}
	limit := time.NewTimer(time.Minute)
	defer limit.Stop()
	select {
	case one := <-free:
		return one
	case <-limit.C:
		panic("no resource within a minute")
	case <-caller.Done():
		panic(caller.Err())
	}
}

// Callers that are more than the resources wait, and give up their turn with one in hand.
func pool(pools, size, callers, cycles, streak int) string {
	free := make([]chan *resource, pools)
	for index := range free {
		free[index] = make(chan *resource, size)
		for left := size; left > 0; left-- {
			free[index] <- new(resource)
		}
	}
	each := cycles/callers + 1
	waits := make([][]int64, callers)
	isWaiting := callers > 64
	usedBefore := processorTime()
	taken := inParallel(callers, func(caller int) {
		if !isWaiting {
			at, left := caller%pools, streak
			for cycle := 0; cycle < each; cycle++ {
				one := <-free[at]
				one.uses++
				free[at] <- one
				if left--; left > 0 {
					continue
				}
				left = streak
				if at++; at == pools {
					at = 0
				}
			}
			return
		}
		mine := free[caller%pools]
		own := make([]int64, 0, each)
		scope, cancel := context.WithCancel(context.Background())
		defer cancel()
		for cycle := 0; cycle < each; cycle++ {
			asked := now()
			one := lease(scope, mine)
			own = append(own, now()-asked)
			one.uses++
			runtime.Gosched()
			mine <- one
		}
		waits[caller] = own
	})
	used, uses := processorTime()-usedBefore, 0
	for _, channel := range free {
		for left := size; left > 0; left-- {
			uses += int((<-channel).uses)
		}
	}
	var all []int64
	for _, own := range waits {
		all = append(all, own...)
	}
	return fmt.Sprintf("cycles_per_s %.0f cpu_ns %.2f lost %d%s", perSecond(each*callers, taken),
		float64(used)/float64(each*callers), each*callers-uses, percentiles(all))
}

// 32 bytes.
type routed struct {
	target, number uint64
	rest           [2]uint64
}

// A counter on a line of its own.
type counter struct {
	value uint64
	_     [15]uint64
}

var (
	byName   *sync.Map
	names    []string
	channels []chan routed
	handled  [64]counter
	astray   uint64
)

func register(count int) string {
	for _, channel := range channels {
		close(channel)
	}
	byName, names, channels = new(sync.Map), make([]string, count), make([]chan routed, count)
	for index := range names {
		names[index] = fmt.Sprintf("session-%016d", index)
		channel := make(chan routed, 16)
		channels[index] = channel
		go func(index int) {
			for message := range channel {
				if message.target != uint64(index) {
					atomic.AddUint64(&astray, 1)
				}
				atomic.AddUint64(&handled[index%len(handled)].value, 1)
			}
		}(index)
		byName.Store(names[index], channel)
	}
	runtime.GC()
	return "names " + strconv.Itoa(count)
}

// Knuth's linear congruence.
type steps uint64

func (state *steps) next(below int) int {
	*state = *state*6364136223846793005 + 1442695040888963407
	return int(uint64(*state) >> 32 * uint64(below) >> 32)
}

func lookups(count int) string {
	var found uint64
	taken := inParallel(2, func(index int) {
		order, hits := steps(index+7), uint64(0)
		for left := count; left > 0; left-- {
			if _, isThere := byName.Load(names[order.next(len(names))]); isThere {
				hits++
			}
		}
		atomic.AddUint64(&found, hits)
	})
	return fmt.Sprintf("lookups_per_s %.0f lost %d", perSecond(2*count, taken), 2*count-int(found))
}

func handledInAll() (sum uint64) {
	for index := range handled {
		sum += atomic.LoadUint64(&handled[index].value)
	}
	return sum
}

func route(messages int) string {
	before, each := handledInAll(), messages/2
	start := now()
	inParallel(2, func(index int) {
		order := steps(index + 1)
		for number := 0; number < each; number++ {
			target := order.next(len(names))
			channel, _ := byName.Load(names[target])
			channel.(chan routed) <- routed{target: uint64(target), number: uint64(number)}
		}
	})
	for handledInAll()-before < uint64(2*each) && now()-start < 60e9 {
		time.Sleep(200 * time.Microsecond)
	}
	taken := now() - start
	return fmt.Sprintf("routed_per_s %.0f lost %d mismatched %d", perSecond(2*each, taken),
		2*each-int(handledInAll()-before), atomic.LoadUint64(&astray))
}

func main() {
	fmt.Println("ready")
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		numbers := make([]int, 5)
		for index, word := range words[1:] {
			numbers[index], _ = strconv.Atoi(word)
		}
		answer := ""
		switch words[0] {
		case "queue":
			if numbers[3] > 1 {
				answer = queueInSlices(numbers[0], numbers[1], numbers[2], numbers[3], numbers[4])
			} else {
				answer = queue(numbers[0], numbers[1], numbers[2], numbers[4])
			}
		case "pool":
			answer = pool(numbers[0], numbers[1], numbers[2], numbers[3], numbers[4])
		case "calls":
			answer = calls(numbers[0], numbers[1])
		case "names":
			answer = register(numbers[0])
		case "lookups":
			answer = lookups(numbers[0])
		case "routed":
			answer = route(numbers[0])
		default:
			fmt.Fprintln(os.Stderr, "unknown line:", lines.Text())
			os.Exit(1)
		}
		fmt.Println("did", answer)
		// What one measurement leaves is no matter of the next, nor of the system whose turn it is.
		runtime.GC()
	}
}

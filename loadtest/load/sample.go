// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"

	"tiergate/internal/input/textfile"
)

// A sample is the text that fills the values of records. It is repeated when it is used up. With less than
// smallestSample, the repetitions would be within the 64 KiB that the client's codecs search, and compress to nothing.
const (
	smallestSample = 128 << 10
	largestSample  = 16 << 20
)

// events returns the default sample: JSON with fixed keys and random values, like the records of many applications.
var events = sync.OnceValue(func() []byte {
	random := rand.New(rand.NewPCG(1, 1))
	actions := []string{"view", "search", "click", "add_to_cart", "checkout", "payment", "refund", "logout"}
	var text []byte
	for millis := int64(1_700_000_000_000); len(text) < 2<<20; millis += random.Int64N(1000) {
		text = fmt.Appendf(text, `{"id":"%016x%016x","time":%d,"user":%d,"action":%q,"amount":%.2f}`,
			random.Uint64(), random.Uint64(), millis, random.IntN(1e7), actions[random.IntN(len(actions))],
			1000*random.Float64())
	}
	return text
})

// filler cuts a sample into consecutive values. A producer fills its slots only once. A batch never contains a slot
// twice, so it compresses like the sample, and sending a record copies nothing.
type filler struct {
	sample []byte
	next   int
}

func newFiller(w *Workload) *filler {
	if w.sample == nil {
		return &filler{sample: events()}
	}
	return &filler{sample: w.sample}
}

// value returns a new value of size bytes, which begins with room for a stamp.
func (f *filler) value(size Size) []byte {
	value := make([]byte, size)
	for rest := value[headerSize:]; len(rest) > 0; {
		n := copy(rest, f.sample[f.next:])
		rest = rest[n:]
		f.next = (f.next + n) % len(f.sample)
	}
	return value
}

// readSamples reads the files that the workloads name.
func (s *Scenario) readSamples() (err error) {
	for _, p := range s.Phases {
		for i, w := range p.Workloads {
			if w.Sample == "" {
				continue
			}
			if p.Workloads[i].sample, err = readSample(w.Sample); err != nil {
				return fmt.Errorf("sample of workload %s: %w", w.Name, err)
			}
		}
	}
	return nil
}

func readSample(name string) ([]byte, error) {
	f, err := os.Open(textfile.Resolve("", name))
	if err != nil {
		return nil, err
	}
	defer f.Close()

	sample, err := io.ReadAll(io.LimitReader(f, largestSample))
	if err == nil && len(sample) < smallestSample {
		err = fmt.Errorf("%s has %d bytes: want at least %s, because a sample that repeats compresses too well",
			name, len(sample), Size(smallestSample))
	}
	return sample, err
}

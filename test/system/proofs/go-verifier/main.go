// A second verifier of receipts, built on libraries that know nothing of Quorate: sumdb/note for the signatures, ICS 23
// for proofs. It reads a JSON list of questions from its input, and prints a list of verdicts.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	ics23 "github.com/cosmos/ics23/go"
	"golang.org/x/mod/sumdb/note"
)

type question struct {
	VerifierKeys []string
	Quorum       int
	Receipt      string
	// What to look up in the receipt's proof. Without it, only the signatures are checked.
	Key []byte
}

func main() {
	var questions []question
	if err := json.NewDecoder(os.Stdin).Decode(&questions); err != nil {
		panic(err)
	}
	verdicts := make([]string, len(questions))
	for i, asked := range questions {
		verdict, err := judge(asked)
		if err != nil {
			verdict = "refused: " + err.Error()
		}
		verdicts[i] = verdict
	}
	json.NewEncoder(os.Stdout).Encode(verdicts)
}

func judge(asked question) (string, error) {
	unsigned, signed, _ := strings.Cut(asked.Receipt, "\n\n")
	text, err := signedText(signed, asked.VerifierKeys, asked.Quorum)
	if err != nil || asked.Key == nil {
		return "signed", err
	}
	root, err := hex.DecodeString(field(text, "root"))
	if err != nil {
		return "", err
	}
	proof, err := base64.StdEncoding.DecodeString(field(unsigned, "proof"))
	if err != nil {
		return "", err
	}
	tree, err := decode(proof)
	if err != nil {
		return "", err
	}
	return lookUp(root, tree.shown(nil), asked.Key)
}

func signedText(signed string, keys []string, quorum int) (string, error) {
	verifiers := make([]note.Verifier, len(keys))
	for i, key := range keys {
		var err error
		if verifiers[i], err = note.NewVerifier(key); err != nil {
			return "", err
		}
	}
	opened, err := note.Open([]byte(signed), note.VerifierList(verifiers...))
	if err != nil {
		return "", err
	}
	if len(opened.Sigs) < quorum {
		return "", fmt.Errorf("%d of %d signatures", len(opened.Sigs), quorum)
	}
	return opened.Text, nil
}

func field(text, name string) string {
	for line := range strings.SplitSeq(text, "\n") {
		if rest, found := strings.CutPrefix(line, name+" "); found {
			return rest
		}
	}
	return ""
}

var spec = &ics23.ProofSpec{
	LeafSpec:  &ics23.LeafOp{Prefix: []byte{0}, Length: ics23.LengthOp_VAR_PROTO, Hash: ics23.HashOp_SHA256},
	InnerSpec: ics23.TendermintSpec.InnerSpec,
}

// A node of the pruned tree: a bare hash, a leaf (with key and record), or a join (with left and right).
type node struct {
	hash, key, record, value []byte
	left, right              *node
}

const (
	tagHash = iota + 1
	tagNeighbour
	tagEntry
	tagJoin
)

func decode(proof []byte) (*node, error) {
	rest := bytes.NewBuffer(proof)
	// Too few bytes give a wrong hash later.
	sized := func(width int) []byte {
		length := append(make([]byte, 4-width, 8), rest.Next(width)...)
		return rest.Next(int(binary.BigEndian.Uint32(length[:4])))
	}
	var open []*node
	for rest.Len() > 0 {
		next := &node{}
		var err error
		tag, _ := rest.ReadByte()
		switch {
		case tag == tagHash:
			next.hash = rest.Next(32)
		case tag == tagNeighbour || tag == tagEntry:
			next.key, next.record = sized(2), rest.Next(96)
			if tag == tagEntry {
				next.value = sized(4)
			}
			next.hash, err = spec.LeafSpec.Apply(next.key, next.record)
		case tag == tagJoin && len(open) >= 2:
			next.left, next.right, open = open[len(open)-2], open[len(open)-1], open[:len(open)-2]
			next.hash, err = next.stepFromLeft().Apply(next.left.hash)
		default:
			err = errors.New("the proof is no tree")
		}
		if err != nil {
			return nil, err
		}
		open = append(open, next)
	}
	if len(open) != 1 {
		return nil, errors.New("the proof is not one tree")
	}
	return open[0], nil
}

func (join *node) stepFromLeft() *ics23.InnerOp {
	return &ics23.InnerOp{Hash: ics23.HashOp_SHA256, Prefix: []byte{1}, Suffix: join.right.hash}
}

func (join *node) stepFromRight() *ics23.InnerOp {
	return &ics23.InnerOp{Hash: ics23.HashOp_SHA256, Prefix: slices.Concat([]byte{1}, join.left.hash)}
}

type leaf struct {
	path  *ics23.ExistenceProof
	value []byte
}

// The leaves below a node, from left to right. `above` leads from the node to the root.
func (at *node) shown(above []*ics23.InnerOp) []leaf {
	if at.key != nil {
		return []leaf{{&ics23.ExistenceProof{Key: at.key, Value: at.record, Leaf: spec.LeafSpec, Path: above}, at.value}}
	}
	if at.left == nil {
		return nil
	}
	return slices.Concat(
		at.left.shown(slices.Concat([]*ics23.InnerOp{at.stepFromLeft()}, above)),
		at.right.shown(slices.Concat([]*ics23.InnerOp{at.stepFromRight()}, above)),
	)
}

func lookUp(root []byte, leaves []leaf, key []byte) (string, error) {
	place, found := slices.BinarySearchFunc(leaves, key, func(one leaf, key []byte) int { return bytes.Compare(one.path.Key, key) })
	if found {
		one := leaves[place]
		if err := one.path.Verify(spec, root, key, one.path.Value); err != nil {
			return "", err
		}
		if digest := sha256.Sum256(one.value); !bytes.HasSuffix(one.path.Value, digest[:]) {
			return "", errors.New("the value is not that of the record")
		}
		return "value " + string(one.value), nil
	}
	gap := &ics23.NonExistenceProof{Key: key}
	if place > 0 {
		gap.Left = leaves[place-1].path
	}
	if place < len(leaves) {
		gap.Right = leaves[place].path
	}
	return "absent", gap.Verify(spec, root, key)
}
